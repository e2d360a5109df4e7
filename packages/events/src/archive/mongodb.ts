/** Stores the archive in MongoDB. docs/operations/events.md describes its entries. */
import { SojournError } from '@sojourn/core/internal'
import { sharedLookup } from '@sojourn/net'
import type * as Mongo from 'mongodb'
import type { Destination } from '../sinks/destination.js'
import { loadMongo } from '../sinks/drivers.js'
import { type ArchiveEntry, type ArchiveStore, DELETE_BATCH_SIZE, entryOfRow } from './store.js'

const COLLECTION = 'sojourn_archive'
const DUPLICATE_KEY = 11_000
const CONNECT_TIMEOUT_MS = 15_000

interface TimedDocument {
  readonly _id: string
  readonly time: Date
}

/** Converts objects to maps, because the driver mistakes an object with a `_bsontype` field for one of its classes. */
const toMaps = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null) return value
  return Array.isArray(value)
    ? value.map(toMaps)
    : new Map(Object.entries(value).map(([name, field]) => [name, toMaps(field)]))
}

const documentOf = ({ id, ...entry }: ArchiveEntry) => ({
  _id: id,
  ...entry,
  time: new Date(entry.time),
  createdAt: entry.createdAt && new Date(entry.createdAt),
  data: toMaps(entry.data),
})

const hasOnlyDuplicates = ({ writeErrors = [], result }: Mongo.MongoBulkWriteError): boolean => {
  const errors = [writeErrors].flat()
  return errors.length > 0 && errors.every(({ code }) => code === DUPLICATE_KEY) && !result.getWriteConcernError()
}

const connect = async (url: string, destination: Destination): Promise<Mongo.Db> => {
  const { MongoClient } = await loadMongo()
  let client: Mongo.MongoClient
  try {
    client = new MongoClient(url, {
      w: 'majority',
      readPreference: 'primary',
      ignoreUndefined: true,
      serverSelectionTimeoutMS: CONNECT_TIMEOUT_MS,
      lookup: sharedLookup,
    })
  } catch (error) {
    throw new SojournError('INVALID_OPTION', (error as Error).message.replace(/mongodb\S*:\/\/.*/s, 'the URL'))
  }
  await destination.addResource(client, () => client.close()).connect()
  // Without a database in the URL, the driver would use "test".
  return /\/\/[^/]*\/[^?]/.test(url) ? client.db() : client.db('sojourn')
}

export const mongodbStore = async (url: string, destination: Destination): Promise<ArchiveStore> => {
  const database = await connect(url, destination)
  const entries = database.collection<TimedDocument>(COLLECTION)
  const erasures = database.collection<TimedDocument>(`${COLLECTION}_erasures`)
  return {
    async create() {
      await entries.createIndexes([{ key: { subject: 1, time: 1 } }, { key: { handle: 1 } }, { key: { time: 1 } }])
    },
    async check() {
      if (!(await database.listCollections({ name: COLLECTION }).hasNext()))
        throw new SojournError('SINK_FAILED', `the collection ${entries.namespace} does not exist`)
    },
    async insert(newEntries) {
      await entries.insertMany(newEntries.map(documentOf), { ordered: false }).catch((error) => {
        if (!hasOnlyDuplicates(error)) throw error
      })
    },
    async find({ subject, handle, since, until, limit }) {
      const time = { ...(since && { $gte: since }), ...(until && { $lt: until }) }
      const found = entries.find({ subject, handle, ...((since || until) && { time }) }, { sort: { time: -1 }, limit })
      return (await found.toArray()).map(({ _id, ...rest }) => entryOfRow({ id: _id, ...rest }))
    },
    erase: async (subject) => (await entries.deleteMany({ subject })).deletedCount,
    async recordErasure({ hash, time }) {
      await erasures.replaceOne({ _id: hash }, { time }, { upsert: true })
    },
    findErasures: async (hashes) =>
      (await erasures.find({ _id: { $in: hashes } }).toArray()).map(({ _id, time }) => ({ hash: _id, time })),
    async prune(before) {
      const expired = await entries
        .find({ time: { $lt: before } }, { projection: { _id: 1 }, limit: DELETE_BATCH_SIZE })
        .toArray()
      await entries.deleteMany({ _id: { $in: expired.map(({ _id }) => _id) } })
      return expired.length === DELETE_BATCH_SIZE
    },
  }
}
