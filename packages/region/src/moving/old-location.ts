/**
 * Erases the location that a region has moved out of (ADR 52). A database can lose its last writes in a failover, so
 * after a move to one, the old location is kept as a fallback. It is *released* for erasure after some time, or by an
 * operator. It is erased only while all shards run in the new location, and none of them has lost data.
 */
import { refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import type { MoveMarker } from '@sojourn/store'
import type { MoveStatus } from '@sojourn/wire'
import type { RegionHost } from '../host.js'
import type { Membership } from '../membership.js'
import type { RegionSettings } from '../options.js'
import type { StorageLocation } from '../storage-location.js'
import { eraseShard } from './copies.js'
import { errorMessage } from './failures.js'
import { type FoundLocation, isOriginUnerased, readHistory, type UsedLocation, withStorage } from './locate.js'
import {
  type Departure,
  decideEraseOrUndo,
  hasDepartedBy,
  hasNote,
  NOTE,
  noteArrived,
  noteDeparture,
  putIfAbsent,
  UNDO_ADVICE,
} from './move-notes.js'

/** Names the note (a small record in the storage) which says that a shard in the new location has lost data. */
const lossNoteName = ({ attempt }: Departure): string => `incomplete-${attempt}`

const LOSS_MESSAGE = `the new place of the region has lost the state of the switch, as in a failover. ${UNDO_ADVICE}`

export class OldLocation {
  /** The status of the finished move. Undefined if there is nothing to report. */
  status: MoveStatus | undefined
  readonly #settings: RegionSettings
  readonly #membership: Membership
  /** The decision of the move. Undefined once the old location is erased. */
  #departure: Departure | undefined

  /** @param total the number of records that were copied */
  constructor(
    settings: RegionSettings,
    membership: Membership,
    { isCommand }: RegionHost,
    { arrived, mustErase, total = 0 }: Pick<FoundLocation, 'arrived' | 'mustErase'> & { total?: number | undefined },
  ) {
    const { located, shards } = membership
    const hasMovedIn = settings.movedFrom !== undefined && located.target === undefined
    this.#settings = settings
    this.#membership = membership
    this.#departure = arrived
    if (!mustErase && !hasMovedIn) return
    const to = hasMovedIn ? located.location.placeName : undefined
    const state = mustErase && !isCommand ? 'erasing' : 'done'
    const keptUntil = state === 'erasing' ? this.#keptUntil : undefined
    this.status = {
      state,
      shards: shards.count,
      to,
      copied: total,
      total,
      reasons: [],
      ...(keptUntil && { keptUntil }),
    }
  }

  get isPending(): boolean {
    return this.status?.state === 'erasing'
  }

  /** The time until which the old location is kept. Undefined once it has passed. */
  get #keptUntil(): number | undefined {
    const { keptUntil = 0 } = this.#departure ?? {}
    return this.#settings.clock.now() < keptUntil ? keptUntil : undefined
  }

  /** Refuses to open a shard that this move did not complete, and prevents the erasure. @throws STORE_CORRUPT */
  async checkFilled(marker: MoveMarker | undefined): Promise<void> {
    const arrived = this.#departure
    // Once the old location is gone, an emptied database is just an empty region, which its peers refill.
    const mayBeEmpty = arrived?.keptUntil === undefined || (!this.isPending && this.#keptUntil === undefined)
    const isFromThisSwitch = !arrived || !marker?.filledFor || marker.filledFor === arrived.attempt
    if (marker ? marker.stateRow && isFromThisSwitch : mayBeEmpty) return
    if (this.status && this.isPending) this.status = { ...this.status, keptUntil: undefined, reasons: [LOSS_MESSAGE] }
    if (arrived) await putIfAbsent(this.#membership.shards.storage, lossNoteName(arrived))
    throw new SojournError('STORE_CORRUPT', LOSS_MESSAGE)
  }

  /** Erases the old location if it is released. Call it while all shards run. An error is thrown only if it is new. */
  async step(signal: AbortSignal): Promise<void> {
    const { keptUntil: _, ...previous } = this.status!
    try {
      const keptUntil = await this.#pendingReleaseTime()
      const isDone = keptUntil === undefined && (await this.#erase(signal))
      if (isDone) this.#departure = undefined
      this.status = { ...previous, state: isDone ? 'done' : 'erasing', reasons: [], ...(keptUntil && { keptUntil }) }
    } catch (error) {
      if (signal.aborted) return
      const reason = `the old place cannot be erased: ${errorMessage(error)}`
      this.status = { ...previous, reasons: [reason] }
      if (reason !== previous.reasons[0]) throw error
    }
  }

  /** Returns the time of the release, or undefined after it. @throws STORE_CORRUPT if the new location lost data */
  async #pendingReleaseTime(): Promise<number | undefined> {
    const { storage } = this.#membership.shards
    if (this.#departure && (await hasNote(storage, lossNoteName(this.#departure))))
      throw new SojournError('STORE_CORRUPT', LOSS_MESSAGE)
    return this.#keptUntil && !(await hasNote(storage, NOTE.released)) ? this.#keptUntil : undefined
  }

  /** Returns false if the erasure must be retried. */
  async #erase(signal: AbortSignal): Promise<boolean> {
    const settings = this.#settings
    const { shards, located } = this.#membership
    // A failover may have lost just this note.
    if (this.#departure) await noteArrived(shards.storage, this.#departure)
    const throwIfCancelled = () => signal.throwIfAborted()
    // After a split inside `movedFrom`, the region is still there, so only that split is cleaned up.
    if (located.target)
      return eraseSources({ ...settings, movedFrom: undefined }, await settings.movedFrom!(), throwIfCancelled)
    return eraseSources(settings, settings.location, throwIfCancelled)
  }
}

/** Returns false if another process holds a shard, because it is erasing it or has not closed it yet. */
const eraseShards = async (storage: SharedStorage, throwIfCancelled: () => void): Promise<boolean> => {
  let isDone = true
  for (let shard = 0; shard < storage.shards; shard++) {
    const noteName = `erased-${shard}`
    if (await hasNote(storage, noteName)) continue
    const shardStorage = await storage.open(shard)
    if (shardStorage === undefined) isDone = false
    else
      await eraseShard(shardStorage, throwIfCancelled)
        .then(() => putIfAbsent(storage, noteName))
        .finally(() => shardStorage.close())
  }
  return isDone
}

/** Returns the locations from which the region came to `history[index]`. Empty if this process cannot see them. */
const sourcesOf = async (
  settings: RegionSettings,
  history: readonly UsedLocation[],
  index: number,
): Promise<readonly UsedLocation[]> => {
  if (index > 0) return [history[index - 1]!]
  const origin = await settings.movedFrom?.()
  return origin && (await origin.exists()) ? readHistory(settings, origin) : []
}

/** Rules out an undo. @throws STORE_FOREIGN unless the region has left this very storage, and not a copy of it */
const commitToErasure = async (storage: SharedStorage, departure: Departure): Promise<void> => {
  if (!(await hasDepartedBy(storage, departure)) || !(await decideEraseOrUndo(storage, departure, 'erased')))
    throw new SojournError('STORE_FOREIGN', 'it holds a region that has not left by this move')
  await noteDeparture(storage, departure)
}

/**
 * Erases the locations that the region has used before it came to `root`, or to its latest split there.
 * @returns false if the erasure must be retried
 * @throws the errors of the storage
 */
const eraseSources = async (
  settings: RegionSettings,
  root: StorageLocation,
  throwIfCancelled: () => void,
): Promise<boolean> => {
  const history = await readHistory(settings, root)
  for (const [index, { location, arrived, isCleared }] of history.entries()) {
    const sources = arrived && !isCleared ? await sourcesOf(settings, history, index) : []
    if (sources.length === 0) continue
    await withStorage(settings, sources.at(-1)!.location, (storage) => commitToErasure(storage, arrived!))
    for (const source of sources)
      if (!(await withStorage(settings, source.location, (storage) => eraseShards(storage, throwIfCancelled))))
        return false
    await withStorage(settings, location, (storage) => putIfAbsent(storage, NOTE.cleared))
  }
  if (isOriginUnerased(history) && root === settings.location && !settings.movedFrom)
    refuseOption(
      'movedFrom',
      'was removed before the move was done. Set it again, or delete the old location and run `sojourn move release`',
    )
  return true
}
