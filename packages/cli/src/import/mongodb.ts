/** The import source for MongoDB. It reads the collection that connect-mongo or connect-mongodb-session writes. */
import { sharedLookup } from '@sojourn/net'
import { type ForeignSession, hostOf, type ImportSource, loadDriver, rethrowAsUnavailable } from './source.js'

const BATCH_SIZE = 500
const CONNECT_TIMEOUT_MS = 10_000

/** Connects to a collection. @param address includes the name of the database: `mongodb://127.0.0.1/shop` */
export const openMongo = async (address: string, collectionName: string): Promise<ImportSource> => {
  const { MongoClient } = await loadDriver('mongodb', import('mongodb'))
  const onError = rethrowAsUnavailable(`MongoDB at ${hostOf(address)}`)
  const client = new MongoClient(address, { serverSelectionTimeoutMS: CONNECT_TIMEOUT_MS, lookup: sharedLookup })
  const collection = client.db().collection(collectionName)
  const close = () => client.close()
  const readSessions = async function* (): AsyncGenerator<ForeignSession> {
    const cursor = collection.find({}, { projection: { session: 1, expires: 1 }, batchSize: BATCH_SIZE })
    try {
      for await (const { _id, session, expires } of cursor) yield { id: _id, data: session, expiresAt: expires }
    } catch (error) {
      onError(error)
    }
  }
  try {
    const total = await collection.estimatedDocumentCount().catch(onError)
    return { name: collectionName, total, sessions: readSessions(), close }
  } catch (error) {
    await close()
    throw error
  }
}
