/**
 * The place that a region has left, as a process of the new place sees it. It keeps its sessions until it is released,
 * and is erased only while every shard of the new place runs (ADR 52).
 */
import { refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import type { MoveMarker } from '@sojourn/store'
import type { MoveStatus } from '@sojourn/wire'
import type { RegionHost } from '../host.js'
import type { Membership } from '../membership.js'
import type { RegionSettings } from '../options.js'
import type { StorageLocation } from '../storage-location.js'
import { eraseShard } from './copies.js'
import { textOf } from './failures.js'
import { type FoundLocation, isOriginUnerased, type Stop, stopsIn, withStorage } from './locate.js'
import {
  type Departure,
  decideFate,
  hasLeftBy,
  hasNote,
  NOTE,
  noteArrived,
  noteDeparture,
  putIfAbsent,
  UNDO,
} from './move-notes.js'

/** In the new place: a shard lacks the state of the switch. */
const lossNote = ({ attempt }: Departure): string => `incomplete-${attempt}`

const LOSS = `the new place of the region has lost the state of the switch, as in a failover. ${UNDO}`

export class OldLocation {
  /** Undefined if there is nothing to say. */
  status: MoveStatus | undefined
  readonly #settings: RegionSettings
  readonly #membership: Membership
  /** Undefined once the old place is erased. */
  #arrived: Departure | undefined

  /** @param total the records that were copied */
  constructor(
    settings: RegionSettings,
    membership: Membership,
    { isCommand }: RegionHost,
    { arrived, mustErase, total = 0 }: Pick<FoundLocation, 'arrived' | 'mustErase'> & { total?: number | undefined },
  ) {
    const { where, shards } = membership
    const hasMovedIn = settings.movedFrom !== undefined && where.target === undefined
    this.#settings = settings
    this.#membership = membership
    this.#arrived = arrived
    if (!mustErase && !hasMovedIn) return
    const to = hasMovedIn ? where.place.placeName : undefined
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

  /** True while {@link step} has work. */
  get isPending(): boolean {
    return this.status?.state === 'erasing'
  }

  /** Undefined if that time is over. */
  get #keptUntil(): number | undefined {
    const { keptUntil = 0 } = this.#arrived ?? {}
    return this.#settings.clock.now() < keptUntil ? keptUntil : undefined
  }

  /** See `StoreMove`. */
  async checkFilled(marker: MoveMarker | undefined): Promise<void> {
    const arrived = this.#arrived
    // Once the old place is gone, an emptied database is an empty region, which its peers fill.
    const mayBeEmpty = arrived?.keptUntil === undefined || (!this.isPending && this.#keptUntil === undefined)
    const isOfSwitch = !arrived || !marker?.filledFor || marker.filledFor === arrived.attempt
    if (marker ? marker.stateRow && isOfSwitch : mayBeEmpty) return
    if (this.status && this.isPending) this.status = { ...this.status, keptUntil: undefined, reasons: [LOSS] }
    if (arrived) await putIfAbsent(this.#membership.shards.storage, lossNote(arrived))
    throw new SojournError('STORE_CORRUPT', LOSS)
  }

  /** Erases the old place if it is released. Call it while all shards run. @throws an error that the status did not show yet */
  async step(signal: AbortSignal): Promise<void> {
    const { keptUntil: _, ...before } = this.status!
    try {
      const keptUntil = await this.#checkKept()
      const isDone = keptUntil === undefined && (await this.#erase(signal))
      if (isDone) this.#arrived = undefined
      this.status = { ...before, state: isDone ? 'done' : 'erasing', reasons: [], ...(keptUntil && { keptUntil }) }
    } catch (error) {
      if (signal.aborted) return
      const reason = `the old place cannot be erased: ${textOf(error)}`
      this.status = { ...before, reasons: [reason] }
      if (reason !== before.reasons[0]) throw error
    }
  }

  /** The time of the release; undefined if the old place is released. @throws STORE_CORRUPT if it is still needed */
  async #checkKept(): Promise<number | undefined> {
    const { storage } = this.#membership.shards
    if (this.#arrived && (await hasNote(storage, lossNote(this.#arrived))))
      throw new SojournError('STORE_CORRUPT', LOSS)
    return this.#keptUntil && !(await hasNote(storage, NOTE.released)) ? this.#keptUntil : undefined
  }

  /** Returns false if it must be tried again. */
  async #erase(signal: AbortSignal): Promise<boolean> {
    const settings = this.#settings
    const { shards, where } = this.#membership
    // A failover may have lost this note alone.
    if (this.#arrived) await noteArrived(shards.storage, this.#arrived)
    const check = () => signal.throwIfAborted()
    // After a split at `movedFrom`, the region is not in its location yet.
    if (where.target) return eraseFormers({ ...settings, movedFrom: undefined }, await settings.movedFrom!(), check)
    return eraseFormers(settings, settings.place, check)
  }
}

/** Returns false if another process has a shard: one that erases it, or that has not closed it yet. */
const eraseShards = async (storage: SharedStorage, check: () => void): Promise<boolean> => {
  let isDone = true
  for (let shard = 0; shard < storage.shards; shard++) {
    const note = `erased-${shard}`
    if (await hasNote(storage, note)) continue
    const opening = await storage.open(shard)
    if (opening === undefined) isDone = false
    else
      await eraseShard(opening, check)
        .then(() => putIfAbsent(storage, note))
        .finally(() => opening.close())
  }
  return isDone
}

/** The places from which the region came to a stop. None if this process cannot see them. */
const formersOf = async (settings: RegionSettings, stops: readonly Stop[], at: number): Promise<readonly Stop[]> => {
  if (at > 0) return [stops[at - 1]!]
  const origin = await settings.movedFrom?.()
  return origin && (await origin.exists()) ? stopsIn(settings, origin) : []
}

/** @throws STORE_FOREIGN unless the region has left this storage for good, and not a copy of it */
const commitToErasure = async (storage: SharedStorage, departure: Departure): Promise<void> => {
  if (!(await hasLeftBy(storage, departure)) || !(await decideFate(storage, departure, 'erased')))
    throw new SojournError('STORE_FOREIGN', 'it holds a region that has not left by this move')
  await noteDeparture(storage, departure)
}

/**
 * Erases the earlier places of the region in a location.
 * @returns false if it must be tried again
 * @throws the errors of the storage
 */
const eraseFormers = async (settings: RegionSettings, root: StorageLocation, check: () => void): Promise<boolean> => {
  const stops = await stopsIn(settings, root)
  for (const [at, { place, arrived, isCleared }] of stops.entries()) {
    const formers = arrived && !isCleared ? await formersOf(settings, stops, at) : []
    if (formers.length === 0) continue
    await withStorage(settings, formers.at(-1)!.place, (storage) => commitToErasure(storage, arrived!))
    for (const former of formers)
      if (!(await withStorage(settings, former.place, (storage) => eraseShards(storage, check)))) return false
    await withStorage(settings, place, (storage) => putIfAbsent(storage, NOTE.cleared))
  }
  if (isOriginUnerased(stops) && root === settings.place && !settings.movedFrom)
    refuseOption(
      'movedFrom',
      'was removed before the move was done. Set it again, or delete the old location and run `sojourn move release`',
    )
  return true
}
