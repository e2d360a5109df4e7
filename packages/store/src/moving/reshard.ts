/**
 * Restores a backup into a region with a different number of shards, by splitting or joining shards (ADR 52).
 *
 * A session goes to the shard of its key. Two kinds of records belong to a user instead: a *cutoff*, which ends the
 * user's earlier sessions, goes to every new shard of the range; the record of a *provider session* (an OpenID Connect
 * `sid`) goes to the shards that have its logins.
 */
import {
  cutoffKey,
  decodeRecord,
  encodeRecord,
  joinRecords,
  providerSessionOf,
  providerSubjectOf,
  type Row,
  type RowWrite,
  type SessionKey,
  type SessionRecord,
  SojournError,
  type Storage,
} from '@sojourn/core/internal'
import { backupsIn, checkedRows, refuseUnlessEmpty } from '../backup/snapshot.js'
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
  /** The number of shards in the backup and in the new region: two different powers of two. */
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

const decodeRowRecord = ({ encoded }: RecordRow): SessionRecord => decodeRecord(encoded, 'STORE_CORRUPT')

/** The new shards for one range of keys: those into which an old shard splits, or the one that joins several. */
class ShardRange {
  readonly #options: ReshardOptions
  readonly #isJoining: boolean
  readonly #shards = new Map<number, { readonly storage: Storage; readonly writes: RowWrite[] }>()
  /** Cutoffs and the records of provider sessions. They are written last, when all logins have been placed. */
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

  /** Distributes the backup of one old shard. */
  async distribute(backup: AsyncIterable<readonly Row[]>): Promise<void> {
    for await (const rows of checkedRows(backup, this.#isJoining || this.#options.isForeign)) {
      for (const [rowKey, value] of rows)
        if (isRecordRow(rowKey)) this.#distributeRecord(rowKey, value)
        else this.#queueWrite(this.#shards.keys(), rowKey, value)
      if (this.#queuedBytes >= MAX_QUEUED_BYTES) await this.#flush(false)
    }
  }

  #distributeRecord(rowKey: Uint8Array, value: Uint8Array): void {
    const key = keyOfRecordRow(rowKey)
    const shard = this.#options.shardOf(key)
    const row = decodeRecordRow(rowKey, value)
    // Decode only tombstones, which may be cutoffs or provider sessions, and, in a split, the logins.
    const record = row && (row.isEnded || (row.subject && !this.#isJoining)) ? decodeRowRecord(row) : undefined
    if (record && (row!.isCutoff || providerSubjectOf(record))) {
      this.#keepSubjectRecord(key, row!, record)
      return
    }
    const provider = record?.kind === 'live' ? providerSessionOf(record) : undefined
    if (provider) this.#shardsByProviderSession.getOrInsert(cutoffKey(provider), new Set()).add(shard)
    this.#queueWrite([shard], rowKey, row && this.#isJoining ? this.#encodeRow(rowKey, row) : value)
  }

  /** Sets a record aside for {@link finish}. When shards are joined, their versions of it are merged. */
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

  #queueWrite(shards: Iterable<number>, key: Uint8Array, value: Uint8Array): void {
    for (const shard of shards) {
      const writes = this.#shards.get(shard)?.writes
      if (writes === undefined) throw new SojournError('STORE_CORRUPT', 'the backup has a record in the wrong shard')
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

  /** Writes the cutoffs and provider sessions, syncs, and returns the number of rows written. */
  async finish(): Promise<number> {
    const allShards = [...this.#shards.keys()]
    for (const [key, row] of this.#subjectRecords) {
      const rowKey = recordRowKey(key)
      const shards = row.isCutoff ? allShards : (this.#shardsByProviderSession.get(key) ?? allShards.slice(0, 1))
      this.#queueWrite(shards, rowKey, this.#encodeRow(rowKey, row))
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
 * Fills the new shards from the backups of the old ones.
 * @example await reshard(rows, { from: 16, to: 4, shardOf: (key) => shardOf(key, 4), open, name, isForeign: false })
 * @param rows the backups of all shards, in the order of their numbers
 * @returns the number of rows
 * @throws STORE_CORRUPT if a shard is missing, and the errors of `fillStore`
 */
export const reshard = async (rows: AsyncIterable<readonly Row[]>, options: ReshardOptions): Promise<number> => {
  const { from, to } = options
  const rangeCount = Math.min(from, to)
  const backups = backupsIn(rows)
  const shardCountError = () =>
    new SojournError('STORE_CORRUPT', `the backup has another number of shards than ${from}`)
  let count = 0
  try {
    for (let rangeIndex = 0; rangeIndex < rangeCount; rangeIndex++) {
      const range = new ShardRange(options)
      try {
        for (let index = 0; index < to / rangeCount; index++) await range.open((rangeIndex * to) / rangeCount + index)
        for (let index = 0; index < from / rangeCount; index++) {
          const backup = await backups.next()
          if (backup.done) throw shardCountError()
          await range.distribute(backup.value)
        }
        count += await range.finish()
      } finally {
        await range.close()
      }
    }
    if (!(await backups.next()).done) throw shardCountError()
    return count
  } finally {
    await backups.return(undefined)
  }
}
