/**
 * Restores a backup into a region with a different number of shards, by splitting or joining the copied shards (ADR
 * 53).
 */
import {
  cutoffKey,
  decodeRecord,
  encodeRecord,
  joinRecords,
  NO_RECORD_LIMITS,
  providerSessionOf,
  providerSubjectOf,
  type Row,
  type RowWrite,
  type SessionKey,
  type SessionRecord,
  SojournError,
  type Storage,
} from '@sojourn/core/internal'
import { checkedRows, copiesIn, refuseUnlessEmpty } from '../copies/snapshot.js'
import {
  decodeRecordRow,
  encodeRecordRow,
  isRecordRow,
  keyOfRecordRow,
  type RecordRow,
  recordRowKey,
  rowOf,
} from '../records/row.js'

/** The size at which the queued rows of all shards are flushed. */
const MAX_QUEUED_BYTES = 4 * 1024 * 1024

export interface ReshardOptions {
  /** The number of shards in the copy and in the new region: two different powers of two. */
  readonly from: number
  readonly to: number
  /** Returns the shard of a key in the new region. */
  readonly shardOf: (key: SessionKey) => number
  readonly open: (shard: number) => Promise<Storage>
  /** The name of the new region's location, for errors. */
  readonly name: string
  /** See `FillOptions`. */
  readonly isForeign: boolean
}

const decodeRowRecord = ({ encoded }: RecordRow): SessionRecord =>
  decodeRecord(encoded, NO_RECORD_LIMITS, 'STORE_CORRUPT')

/** The new shards for one range of keys: the several that one old shard splits into, or the one that joins several. */
class ShardRange {
  readonly #options: ReshardOptions
  readonly #isJoining: boolean
  readonly #shards = new Map<number, { readonly storage: Storage; readonly writes: RowWrite[] }>()
  /** Cutoffs and the records of provider sessions. They belong to subjects, not to a range of keys. */
  readonly #subjectRecords = new Map<SessionKey, RecordRow>()
  /** The shards with logins of a provider's session, by the key of its record. */
  readonly #shardsByProviderSession = new Map<SessionKey, Set<number>>()
  #queuedBytes = 0
  #sequence = 0
  #rowsWritten = 0

  constructor(options: ReshardOptions) {
    this.#options = options
    this.#isJoining = options.to < options.from
  }

  async open(shard: number): Promise<void> {
    const storage = await this.#options.open(shard)
    this.#shards.set(shard, { storage, writes: [] })
    await refuseUnlessEmpty(storage, this.#options.name)
  }

  /** Distributes the copy of one old shard. */
  async distribute(copy: AsyncIterable<readonly Row[]>): Promise<void> {
    for await (const rows of checkedRows(copy, this.#isJoining || this.#options.isForeign)) {
      for (const [rowKey, value] of rows)
        if (isRecordRow(rowKey)) this.#distributeRecord(rowKey, value)
        else this.#put(this.#shards.keys(), rowKey, value)
      if (this.#queuedBytes >= MAX_QUEUED_BYTES) await this.#flush(false)
    }
  }

  #distributeRecord(rowKey: Uint8Array, value: Uint8Array): void {
    const key = keyOfRecordRow(rowKey)
    const shard = this.#options.shardOf(key)
    const row = decodeRecordRow(rowKey, value)
    const record = row && (row.isEnded || (row.subject && !this.#isJoining)) ? decodeRowRecord(row) : undefined
    if (record && (row!.isCutoff || providerSubjectOf(record))) {
      this.#keepSubjectRecord(key, row!, record)
      return
    }
    const provider = record?.kind === 'live' ? providerSessionOf(record) : undefined
    const providerKey = provider && cutoffKey(provider)
    if (providerKey)
      this.#shardsByProviderSession.set(
        providerKey,
        (this.#shardsByProviderSession.get(providerKey) ?? new Set<number>()).add(shard),
      )
    this.#put([shard], rowKey, row && this.#isJoining ? this.#encodeRow(rowKey, row) : value)
  }

  #keepSubjectRecord(key: SessionKey, row: RecordRow, record: SessionRecord): void {
    const earlier = this.#isJoining ? this.#subjectRecords.get(key) : undefined
    const joined = earlier ? joinRecords(decodeRowRecord(earlier), record) : record
    // Re-encode the record, because the row is a view that would keep a large chunk in memory.
    this.#subjectRecords.set(key, rowOf(key, joined, encodeRecord(joined), row.sequence, row.origin))
  }

  /** Encodes a row. Joined shards have used the same sequences and different peer feeds, so rows are renumbered. */
  #encodeRow(rowKey: Uint8Array, row: RecordRow): Uint8Array {
    return encodeRecordRow(rowKey, this.#isJoining ? { ...row, sequence: ++this.#sequence, origin: undefined } : row)
  }

  #put(shards: Iterable<number>, key: Uint8Array, value: Uint8Array): void {
    for (const shard of shards) {
      const writes = this.#shards.get(shard)?.writes
      if (writes === undefined) throw new SojournError('STORE_CORRUPT', 'the copy has a record in the wrong shard')
      writes.push({ type: 'put', key, value })
      this.#queuedBytes += value.length
      this.#rowsWritten++
    }
  }

  async #flush(sync: boolean): Promise<void> {
    this.#queuedBytes = 0
    await Promise.all(
      [...this.#shards.values()].map(({ storage, writes }) => storage.rows.write(writes.splice(0), sync)),
    )
  }

  /** Writes the shared records, syncs, and returns the number of rows written. */
  async finish(): Promise<number> {
    const all = [...this.#shards.keys()]
    for (const [key, row] of this.#subjectRecords) {
      const rowKey = recordRowKey(key)
      const shards = row.isCutoff ? all : (this.#shardsByProviderSession.get(key) ?? all.slice(0, 1))
      this.#put(shards, rowKey, this.#encodeRow(rowKey, row))
      if (this.#queuedBytes >= MAX_QUEUED_BYTES) await this.#flush(false)
    }
    await this.#flush(true)
    return this.#rowsWritten
  }

  async close(): Promise<void> {
    await Promise.all([...this.#shards.values()].map(({ storage }) => storage.close()))
  }
}

/**
 * Fills the new shards from the copies of the old ones.
 * @example await reshard(rows, { from: 16, to: 4, shardOf: (key) => shardOf(key, 4), open, name, isForeign: false })
 * @param rows the copies of all shards, in the order of their numbers
 * @returns the number of rows
 * @throws STORE_CORRUPT if a shard is missing, and the errors of `fillStore`
 */
export const reshard = async (rows: AsyncIterable<readonly Row[]>, options: ReshardOptions): Promise<number> => {
  const { from, to } = options
  const ranges = Math.min(from, to)
  const copies = copiesIn(rows)
  const shardCountError = () => new SojournError('STORE_CORRUPT', `the copy has another number of shards than ${from}`)
  let count = 0
  try {
    for (let number = 0; number < ranges; number++) {
      const range = new ShardRange(options)
      try {
        for (let at = 0; at < to / ranges; at++) await range.open((number * to) / ranges + at)
        for (let at = 0; at < from / ranges; at++) {
          const copy = await copies.next()
          if (copy.done) throw shardCountError()
          await range.distribute(copy.value)
        }
        count += await range.finish()
      } finally {
        await range.close()
      }
    }
    if (!(await copies.next()).done) throw shardCountError()
    return count
  } finally {
    await copies.return(undefined)
  }
}
