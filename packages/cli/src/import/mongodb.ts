/** The import source for MongoDB. It reads the collection that connect-mongo or connect-mongodb-session writes. */
import { driver, type Foreign, hostOf, type ImportSource, unavailable } from './source.js'

const BATCH_SIZE = 500
const CONNECT_TIMEOUT_MS = 10_000

/** Connects to a collection. @param address includes the name of the database: `mongodb://127.0.0.1/shop` */
export const openMongo = async (address: string, collectionName: string): Promise<ImportSource> => {
  const { MongoClient } = await driver('mongodb', import('mongodb'))
  const failed = unavailable(`MongoDB at ${hostOf(address)}`)
  const client = new MongoClient(address, { serverSelectionTimeoutMS: CONNECT_TIMEOUT_MS })
  const collection = client.db().collection(collectionName)
  const close = () => client.close()
  const read = async function* (): AsyncGenerator<Foreign> {
    const cursor = collection.find({}, { projection: { session: 1, expires: 1 }, batchSize: BATCH_SIZE })
    try {
      for await (const { _id, session, expires } of cursor) yield { id: _id, data: session, expiresAt: expires }
    } catch (error) {
      failed(error)
    }
  }
  try {
    return { total: await collection.estimatedDocumentCount().catch(failed), sessions: read(), close }
  } catch (error) {
    await close()
    throw error
  }
}
