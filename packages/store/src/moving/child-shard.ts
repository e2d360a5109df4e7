/**
 * A *child shard* is a shard that replaces another one when a region moves or splits (ADR 52). `StoreCopy` fills it
 * while the old shard keeps running. A move marker in its state row keeps it from being opened as an ordinary store.
 */
import {
  isSojournError,
  type Random,
  type RowWrite,
  type SessionKey,
  SojournError,
  type Storage,
} from '@sojourn/core/internal'
import { dataKeyWrites, readDataKeys } from '../encryption/data-key-row.js'
import { EncryptedEngine } from '../encryption/encrypted-engine.js'
import type { Encryption } from '../encryption/key-ring.js'
import type { CompleteStorage } from '../engines/complete.js'
import { SessionIndex } from '../index/session-index.js'
import { type Annotation, encodeEntry, type JournalCommit } from '../journal/commit.js'
import { encodeRecordRow, indexChangeOf, type RecordRow, recordRowKey, STATE_KEY } from '../records/row.js'
import { encodeState, type StoreState } from '../records/state.js'
import { UnverifiedRecords } from '../records/unverified.js'
import { decodeMoveMarker, moveMarkerWrite } from './move-marker.js'
import { keysToWipe, wipe } from './wipe.js'

/** The placeholder of a corrupt record. It fails its checksum, so the child shard asks its peers for the record. */
const UNREADABLE = Uint8Array.of(0)

/**
 * A no-op: the purge of an unused key. Event readers treat an entry with a commit but without an annotation as a gap.
 */
const GAP_COMMIT: JournalCommit = { key: '0'.repeat(32), sequence: 1, base: 0, item: undefined, origin: undefined }

export interface ChildShardOptions {
  readonly encryption: Encryption | undefined
  readonly random: Random
  /** Throws if the copy is no longer wanted. */
  readonly check: () => void
}

/**
 * Opens the storage of a child shard with the region's key ring. The caller closes it. If an earlier copy was encrypted
 * with a key that has left the ring, its data keys are deleted, because that copy is about to be replaced.
 */
const openWithKeyRing = async (
  { journal, rows }: Storage,
  { encryption, random }: Omit<ChildShardOptions, 'check'>,
) => {
  const opened = { journal, rows, close: async () => {} }
  const engine = new EncryptedEngine({ open: async () => opened }, { encryption, random })
  const storage = await engine.open('').catch(async (error: unknown) => {
    if (!encryption || !isSojournError(error, 'ENCRYPTION_KEY') || !(await readDataKeys(rows))) throw error
    await rows.write(dataKeyWrites([]), true)
    return engine.open('')
  })
  return { storage, keys: engine.encryption?.keys }
}

/** @example const childShard = await ChildShard.begin(await target.open(3), { encryption, random, check }) */
export class ChildShard {
  /** The index of the rows that are written or queued. */
  readonly index: SessionIndex
  readonly #storage: CompleteStorage
  #writes: RowWrite[] = []

  private constructor(storage: CompleteStorage, random: Random) {
    this.#storage = storage
    this.index = new SessionIndex(Buffer.from(random.bytes(4)).readUInt32LE())
  }

  /** Marks an empty shard, so that nothing opens it as a new store. @throws STORE_FAILED, STORE_FENCED */
  static async reserve(rawStorage: Storage, options: Omit<ChildShardOptions, 'check'>): Promise<void> {
    if (rawStorage.journal.head > 0 || (await rawStorage.rows.get(STATE_KEY))) return
    const { storage } = await openWithKeyRing(rawStorage, options)
    await storage.rows.write([moveMarkerWrite({})], true)
  }

  /**
   * Marks a shard as a child shard, and removes what an earlier copy has left. The caller closes the storage.
   * @throws STORE_FOREIGN if the shard is or was in use; ENCRYPTION_KEY, STORE_FAILED, STORE_FENCED
   */
  static async begin(rawStorage: Storage, { encryption, random, check }: ChildShardOptions): Promise<ChildShard> {
    const rowKeysToWipe = await keysToWipe(rawStorage, check)
    const { storage, keys: dataKeys } = await openWithKeyRing(rawStorage, { encryption, random })
    const row = await storage.rows.get(STATE_KEY)
    // A row reads as empty if its data key was deleted, so it is from an earlier copy.
    const marker = row?.length === 0 ? {} : decodeMoveMarker(row)
    // Refuse data without a marker, which is an ordinary store, and a marker with an attempt, which is a frozen shard.
    const isUsed =
      row === undefined
        ? rawStorage.journal.head > 0 || rowKeysToWipe.length > 0
        : !marker || marker.attempt !== undefined
    if (isUsed) throw new SojournError('STORE_FOREIGN', 'the new location has sessions of its own. Give an empty one')
    // If an earlier copy left data keys, replace them, because their ring key may have been rotated since.
    const staleKeys = marker && dataKeys
    await staleKeys?.rotate()
    await storage.rows.write([moveMarkerWrite({})], true)
    if (marker) await wipe(storage, check, rowKeysToWipe)
    await staleKeys?.deleteKeysBefore(staleKeys.current)
    return new ChildShard(storage, random)
  }

  put(key: SessionKey, row: RecordRow, now: number, expiredThrough: number): void {
    const rowKey = recordRowKey(key)
    const change = indexChangeOf(row, now, expiredThrough)
    this.index.put(key, change)
    this.index.setDue(key, change.dueAt)
    this.#writes.push({ type: 'put', key: rowKey, value: encodeRecordRow(rowKey, row) })
  }

  putCorrupt(key: SessionKey, sequence: number, dueAt: number): void {
    this.index.putCorrupt(key, sequence, dueAt)
    this.#writes.push({ type: 'put', key: recordRowKey(key), value: UNREADABLE })
  }

  remove(key: SessionKey): void {
    this.index.remove(key)
    this.#writes.push({ type: 'del', key: recordRowKey(key) })
  }

  /** Writes the queued rows. @throws STORE_FAILED, STORE_FENCED */
  async flush(): Promise<void> {
    if (this.#writes.length > 0) await this.#storage.rows.write(this.#writes.splice(0), false)
  }

  get journal(): Pick<Storage['journal'], 'head' | 'bytes' | 'drop'> {
    return this.#storage.journal
  }

  /** Appends a journal entry whose annotation holds events. Without one, the entry records that events are missing. */
  async appendAnnotation(annotation: Annotation | undefined): Promise<void> {
    const { journal } = this.#storage
    const content = { incarnation: undefined, commits: annotation ? [] : [GAP_COMMIT], progress: undefined }
    await journal.append(journal.head, encodeEntry(content, annotation))
  }

  compact(): Promise<void> {
    return this.#storage.rows.compact()
  }

  /** Writes the state durably, marked with the attempt `filledFor`. A later attempt may add rows and finish again. */
  async finish(
    filledFor: string,
    state: StoreState,
    extraWrites: readonly RowWrite[],
    unverifiedKeys: readonly SessionKey[],
  ): Promise<void> {
    const { journal, rows } = this.#storage
    if (unverifiedKeys.length > 0) {
      const unverified = new UnverifiedRecords(rows)
      await unverified.load()
      for (const key of unverifiedKeys) unverified.add(key)
      await unverified.save()
    }
    await journal.sync()
    const stateRow = encodeState({ ...state, checkpoint: journal.head })
    await rows.write([...this.#writes.splice(0), ...extraWrites, moveMarkerWrite({ filledFor, stateRow })], true)
  }
}
