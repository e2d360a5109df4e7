/**
 * Opens and closes the parts of a store in the right order: the engine, the index, the journal writer, checkpoints,
 * recovery and the erasure of deleted data. `RecordStore` is the API on top of them.
 */
import type {
  Clock,
  Limits,
  Random,
  SessionKey,
  SojournError,
  StorageEngine,
  VectorEntry,
} from '@sojourn/core/internal'
import { isSojournError, longestLifeMs } from '@sojourn/core/internal'
import { completeStorage } from '../engines/complete.js'
import { SavedIndex } from '../index/saved-index.js'
import { SessionIndex } from '../index/session-index.js'
import { Checkpoint } from '../journal/checkpoint.js'
import type { Annotator, Commit, PendingCommit } from '../journal/commit.js'
import { JournalNotes } from '../journal/notes.js'
import { JournalReaders } from '../journal/readers.js'
import { WriteIds } from '../journal/write-ids.js'
import { type Fsync, JournalWriter } from '../journal/writer.js'
import { checkAndHideMoveMarker, removeMoveMarker, type StoreMove } from '../moving/move-marker.js'
import { WriteGate } from '../moving/write-gate.js'
import { Erasure } from '../records/erasure.js'
import { putOf, STATE_KEY, WRITE_IDS_KEY } from '../records/row.js'
import { UnverifiedRecords } from '../records/unverified.js'
import { formatRows, StoreFormat } from './format.js'
import { consumeHandover, handoverWrites } from './handover.js'
import { decodeStoredState, type RecoveryResult, recover } from './recovery.js'
import { encodeState, nextIncarnation, type StoreProgress, type StoreState } from './state.js'

const ERASURE_INTERVAL_MS = 12 * 3_600_000

export interface RecordStoreOptions {
  readonly engine: StorageEngine
  readonly location: string
  /** The region of the store; undefined to accept any. */
  readonly region?: string | undefined
  /** True for a shard of a region. Its checkpoints keep the ids of writes from other processes. Default: false. */
  readonly isShard?: boolean | undefined
  /** Undefined if the store is not a shard, and so cannot take part in a move. */
  readonly move?: StoreMove | undefined
  readonly clock: Clock
  readonly random: Random
  readonly fsync: Fsync
  readonly limits: Limits
  /** The maximum lifetime of a session. An unreadable record is purged after it. */
  readonly maxLifetimeMs: number
  /** The longest time that deleted and overwritten data may stay in the files, milliseconds. Default: 12 hours. */
  readonly erasureIntervalMs?: number | undefined
  /** Called when a batch or checkpoint could not be written. */
  readonly failed: (error: unknown) => void
  /** Called once when another owner has taken the store. Later calls fail with STORE_FENCED. */
  readonly fenced: (error: SojournError) => void
  /** Called with the keys of refused commits. Reads in the meantime may have returned data that was never written. */
  readonly refused: (keys: readonly SessionKey[]) => void
  /** Called with commits once the journal has them. */
  readonly committed: (commits: readonly Commit[]) => void
  /** Called once for each unreadable record, until it is repaired. */
  readonly corrupt: (key: SessionKey) => void
  /** Returns data for the next process, which receives it only if the store is unchanged. See `handover.ts`. */
  readonly handover?: () => Uint8Array | undefined
  /** While it returns false, no recent commits are kept for links. Default: true. */
  readonly hasPeers?: () => boolean
  /** Returns how much of the other regions' writes the replica has. The store journals it. */
  readonly vector: () => readonly VectorEntry[]
}

/** The callbacks from the parts to their store. */
export interface PartsOwner {
  /** Returns undefined while the store is still opening. */
  readonly progress: () => StoreProgress | undefined
  /** Returns the state to store once the rows contain everything through a journal entry. */
  readonly stateAt: (checkpoint: number) => StoreState
  readonly onAppended: (commits: readonly PendingCommit[]) => void
  readonly onRefused: (commits: readonly PendingCommit[], error: unknown) => void
}

export type StoreParts = Readonly<Awaited<ReturnType<typeof assembleParts>>>

/**
 * Opens the engine, recovers the store, and starts a new *incarnation* (a run of the store; see `state.ts`).
 * @throws STORE_LOCKED, STORE_FOREIGN, STORE_CORRUPT, STORE_FORMAT, STORE_FAILED
 */
export const openParts = async (options: RecordStoreOptions, owner: PartsOwner): Promise<StoreParts> => {
  const storage = completeStorage(await options.engine.open(options.location, options.region))
  try {
    return await assembleParts(new WriteGate(storage), options, owner)
  } catch (error) {
    await storage.close()
    throw error
  }
}

const assembleParts = async (gate: WriteGate, options: RecordStoreOptions, owner: PartsOwner) => {
  const { clock, random, fsync, limits, maxLifetimeMs, isShard, failed, fenced } = options
  const { storage } = gate
  const { journal, rows } = storage
  rows.limitBuffer?.(limits.maxWriteBufferBytes)
  const unmarked = await checkAndHideMoveMarker(storage, options.move)
  const state = decodeStoredState(unmarked.stateRow, journal)
  const format = await StoreFormat.open(rows)
  format.raise(state?.format ?? 0)
  const writeIds = new WriteIds(clock)
  if (isShard) writeIds.load(await rows.get(WRITE_IDS_KEY), state?.checkpoint ?? 0)
  /** Returns the writes to store together with the state of a checkpoint. */
  const extraWrites = (through: number) => [
    ...formatRows(format.current).map(putOf),
    ...(isShard ? [writeIds.checkpointWrite(through)] : []),
  ]
  // Create the parts. The callbacks that refer to `writer` and `recovered` run only after those are assigned.
  const index = unmarked.index ?? new SessionIndex(Buffer.from(random.bytes(4)).readUInt32LE())
  const notes = new JournalNotes<Annotator>({ journal, clock, maxBytes: limits.maxRecentBytes, writer: () => writer })
  const writer: JournalWriter<PendingCommit> = new JournalWriter({
    journal,
    notes,
    writeIds,
    format,
    clock,
    fsync,
    limits,
    progress: () => owner.progress() ?? recovered.progress,
    onAppended: owner.onAppended,
    onRefused: owner.onRefused,
    onBackgroundError: failed,
    onFenced: fenced,
  })
  const head = () => writer.head
  const readers = await JournalReaders.open({ storage, clock, head, maxBytes: limits.maxHeldJournalBytes })
  const unverified = await UnverifiedRecords.open(rows)
  const savedIndex = new SavedIndex(rows, index)
  const stored = { index, savedIndex, unverified }
  const checkpoint = new Checkpoint(
    { ...stored, journal, clock, limits, writer, readers, state: owner.stateAt, extraWrites, onError: failed },
    state?.checkpoint ?? 0,
  )
  const now = clock.now()
  const corruptDueAt = now + longestLifeMs(maxLifetimeMs)
  const input = { storage: unmarked.storage, isIndexed: index === unmarked.index, state, now, corruptDueAt }
  const recovered: RecoveryResult = await recover({ ...input, ...stored, checkpoint, writeIds, format })
  if (unmarked.hadMarker) await removeMoveMarker(rows)
  const inherited = await consumeHandover(storage, index, recovered)
  // Start a new feed under a new id: sequences that a crash has lost may already have reached peers.
  const actor = Buffer.from(random.bytes(16)).toString('hex')
  const incarnation = nextIncarnation(recovered.incarnation, recovered.heldThrough, actor)
  await writer.beginIncarnation(incarnation)
  const erasure = new Erasure({
    rows,
    clock,
    intervalMs: options.erasureIntervalMs ?? ERASURE_INTERVAL_MS,
    checkpoint: () => checkpoint.runNow(),
    readers,
    head,
    onError: failed,
  })
  await erasure.start()
  const parts = { storage, index, checkpoint, unverified, readers, notes, writeIds, format, extraWrites, erasure }
  return { ...parts, writer, gate, recovered, incarnation, inherited }
}

/** Writes pending commits, makes a checkpoint, saves the handover data, and closes the storage. */
export const closeParts = async (
  { storage, index, writer, checkpoint, unverified, extraWrites, erasure, incarnation }: StoreParts,
  stateAt: (checkpoint: number) => StoreState,
  handover?: () => Uint8Array | undefined,
): Promise<void> => {
  erasure.close()
  try {
    await writer.close()
    index.confirmExpiries()
    await checkpoint.close()
    await unverified.save()
    const state = { ...stateAt(writer.head), isClosed: true }
    const handoverRows = handoverWrites(storage, index, incarnation.actor, writer.head, handover?.())
    await storage.rows.write(
      [{ type: 'put', key: STATE_KEY, value: encodeState(state) }, ...extraWrites(writer.head), ...handoverRows],
      true,
    )
  } catch (error) {
    // Another owner has taken the store, and has read the missing changes from the journal.
    if (!isSojournError(error, 'STORE_FENCED')) throw error
    // With `fsync: never`, those changes may not be on disk yet.
    await storage.journal.sync()
  } finally {
    await storage.close()
  }
}
