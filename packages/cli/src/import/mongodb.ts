/** Sessions of connect-mongo and connect-mongodb-session. */
import { driver, type Foreign, hostOf, type ImportSource, unavailable } from './source.js'

const DOCUMENTS_AT_ONCE = 500
const CONNECT_TIMEOUT_MS = 10_000

/** @param address with the name of the database: `mongodb://127.0.0.1/shop` */
export const openMongo = async (address: string, name: string): Promise<ImportSource> => {
  const { MongoClient } = await driver('mongodb', import('mongodb'))
  const failed = unavailable(`MongoDB at ${hostOf(address)}`)
  const client = new MongoClient(address, { serverSelectionTimeoutMS: CONNECT_TIMEOUT_MS })
  const collection = client.db().collection(name)
  const close = () => client.close()
  const read = async function* (): AsyncGenerator<Foreign> {
    const found = collection.find({}, { projection: { session: 1, expires: 1 }, batchSize: DOCUMENTS_AT_ONCE })
    try {
      for await (const { _id, session, expires } of found) yield { id: _id, data: session, expiresAt: expires }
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
