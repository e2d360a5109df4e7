/**
 * Erases the location that a region has moved out of (ADR 52). A database can lose its last writes in a failover, so
 * after a move to one, the old location is kept as a fallback. It is *released* for erasure after some time, or by an
 * operator. It is erased only while all shards run in the new location, and none of them has lost data.
 */
import { backoffMs, errorMessage, refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import type { MoveMarker } from '@sojourn/store'
import type { MoveStatus } from '@sojourn/wire'
import type { Membership, RegionContext } from '../membership.js'
import type { RegionSettings } from '../options.js'
import type { StorageLocation } from '../storage-location.js'
import { eraseShard } from './copies.js'
import { type FoundLocation, isOriginUnerased, readHistory, type UsedLocation } from './locate.js'
import { type Departure, METADATA_KEY, MoveMetadata, UNDO_ADVICE } from './move-metadata.js'
import { withMetadata, withStorage } from './storage-visits.js'

/** Names the metadata entry which says that a shard in the new location has lost data. */
const lossKey = ({ attempt }: Departure): string => `incomplete-${attempt}`

const LOSS_MESSAGE = `the new place of the region has lost the state of the switch, as in a failover. ${UNDO_ADVICE}`

const MIN_RETRY_MS = 250
const MAX_RETRY_MS = 10_000

export class OldLocation {
  /** The status of the finished move. Undefined if there is nothing to report. */
  status: MoveStatus | undefined
  readonly #context: RegionContext
  readonly #membership: Membership
  /** The departure by which the region has left the old location. Undefined once that is erased. */
  #departure: Departure | undefined
  #stepCount = 0
  /** The monotonic time at which the next step is due. */
  #nextStepAt = 0

  /** @param total the number of records that were copied */
  constructor(
    context: RegionContext,
    membership: Membership,
    { arrivedBy, mustErase }: Partial<FoundLocation>,
    total = 0,
  ) {
    const { located, shards } = membership
    const hasMovedIn = context.settings.movedFrom !== undefined && located.target === undefined
    this.#context = context
    this.#membership = membership
    this.#departure = arrivedBy
    if (!mustErase && !hasMovedIn) return
    const to = hasMovedIn ? located.location.placeName : undefined
    const state = mustErase && !context.host.isCommand ? 'erasing' : 'done'
    this.status = { state, shards: shards.count, to, copied: total, total, reasons: [] }
    if (state === 'erasing' && this.#keptUntil) this.status = { ...this.status, keptUntil: this.#keptUntil }
  }

  /** True until the old location is erased, and so also while it is kept. */
  get #isPending(): boolean {
    return this.status?.state === 'erasing'
  }

  /** True if {@link step} should be called now. */
  get isDue(): boolean {
    return this.#isPending && this.#context.settings.clock.monotonic() >= this.#nextStepAt
  }

  /** The time until which the old location is kept. Undefined once it has passed. */
  get #keptUntil(): number | undefined {
    const { keptUntil = 0 } = this.#departure ?? {}
    return this.#context.settings.clock.now() < keptUntil ? keptUntil : undefined
  }

  /**
   * Checks that a shard which is about to open has everything that the switch gave it. A failover of the new database
   * can lose that. The shard is then refused, and a metadata entry prevents the erasure, so that an operator can undo
   * the move.
   * @param marker the shard's move marker, which names the attempt that has filled it
   * @throws STORE_CORRUPT
   */
  async checkFilled(marker: MoveMarker | undefined): Promise<void> {
    const departure = this.#departure
    // A shard without a marker is empty. Once the old location is gone, that is no loss: the region's peers refill it.
    const mayBeEmpty = departure?.keptUntil === undefined || (!this.#isPending && this.#keptUntil === undefined)
    const isFromThisSwitch = !departure || !marker?.filledFor || marker.filledFor === departure.attempt
    const isIntact = marker ? marker.stateRow && isFromThisSwitch : mayBeEmpty
    if (isIntact) return
    if (this.status && this.#isPending) this.status = { ...this.status, keptUntil: undefined, reasons: [LOSS_MESSAGE] }
    if (departure) await this.#membership.metadata.put(lossKey(departure))
    throw new SojournError('STORE_CORRUPT', LOSS_MESSAGE)
  }

  /** Erases the old location if it is released. Call it while all shards run. Reports only new errors. */
  async step(signal: AbortSignal): Promise<void> {
    const { keptUntil: _, ...previous } = this.status!
    const { settings, onError } = this.#context
    this.#nextStepAt = settings.clock.monotonic() + backoffMs(++this.#stepCount, MIN_RETRY_MS, MAX_RETRY_MS)
    try {
      const keptUntil = await this.#pendingReleaseTime()
      const isDone = keptUntil === undefined && (await this.#erase(signal))
      if (isDone) this.#departure = undefined
      this.status = { ...previous, state: isDone ? 'done' : 'erasing', reasons: [], ...(keptUntil && { keptUntil }) }
    } catch (error) {
      if (signal.aborted) return
      const reason = `the old place cannot be erased: ${errorMessage(error)}`
      this.status = { ...previous, reasons: [reason] }
      if (reason !== previous.reasons[0]) onError(error)
    }
  }

  /**
   * Returns the time of the release, or undefined after it.
   * @throws STORE_CORRUPT if the new location lost data
   */
  async #pendingReleaseTime(): Promise<number | undefined> {
    const { metadata } = this.#membership
    if (this.#departure && (await metadata.has(lossKey(this.#departure))))
      throw new SojournError('STORE_CORRUPT', LOSS_MESSAGE)
    return this.#keptUntil && !(await metadata.has(METADATA_KEY.released)) ? this.#keptUntil : undefined
  }

  /** Erases all earlier locations. Returns false if that must be retried. */
  async #erase(signal: AbortSignal): Promise<boolean> {
    const { settings } = this.#context
    const { metadata, located } = this.#membership
    // Write the metadata entry of the switch again, because a failover may have lost that entry and nothing else.
    if (this.#departure) await metadata.put(METADATA_KEY.arrivedBy, this.#departure)
    // After a split inside `movedFrom`, the region is still there, so only that split is cleaned up.
    if (located.target)
      return eraseEarlierLocations({ ...settings, movedFrom: undefined }, await settings.movedFrom!(), signal)
    return eraseEarlierLocations(settings, settings.location, signal)
  }
}

/**
 * Erases the shards of one location, and records each, so that no other process repeats it. Returns false if another
 * process has one of them, because it is erasing that shard or has not closed it yet.
 */
const eraseShards = async (storage: SharedStorage, signal: AbortSignal): Promise<boolean> => {
  const metadata = new MoveMetadata(storage)
  let isDone = true
  for (let shard = 0; shard < storage.shards; shard++) {
    const metadataKey = `erased-${shard}`
    if (await metadata.has(metadataKey)) continue
    const shardStorage = await storage.open(shard)
    if (shardStorage === undefined) isDone = false
    else
      await eraseShard(shardStorage, () => signal.throwIfAborted())
        .then(() => metadata.put(metadataKey))
        .finally(() => shardStorage.close())
  }
  return isDone
}

/** Returns the locations from which the region came to `history[index]`. Empty if this process cannot see them. */
const earlierLocationsOf = async (settings: RegionSettings, history: readonly UsedLocation[], index: number) => {
  if (index > 0) return [history[index - 1]!]
  const origin = await settings.movedFrom?.()
  return origin && (await origin.exists()) ? readHistory(settings, origin) : []
}

/**
 * Records in the old location that it will be erased, which rules out an undo.
 * @throws STORE_FOREIGN if the move was undone, or if the region has left a clone of this storage and not the storage
 *   itself
 */
const commitToErasure = async (metadata: MoveMetadata, departure: Departure): Promise<void> => {
  if (!(await metadata.hasDecided(departure)) || !(await metadata.decideFate(departure, 'erased')))
    throw new SojournError('STORE_FOREIGN', 'it holds a region that has not left by this move')
  await metadata.putDeparture(departure)
}

/**
 * Erases the locations that the region has used before it came to `root`, or to its latest split there.
 * @returns false if the erasure must be retried
 * @throws the errors of the storage
 */
const eraseEarlierLocations = async (settings: RegionSettings, root: StorageLocation, signal: AbortSignal) => {
  const history = await readHistory(settings, root)
  // The reason why the origin could not be erased, if there is one. It continues a sentence about `movedFrom`.
  let problem = root === settings.location && !settings.movedFrom && 'was removed before the move was done'
  for (const [index, { location, reservation, arrivedBy, isCleared }] of history.entries()) {
    const sources = arrivedBy && !isCleared ? await earlierLocationsOf(settings, history, index) : []
    const isClone =
      sources.length > 0 && !!reservation?.source && reservation.source !== sources.at(-1)!.location.identity()
    if (isClone) problem = 'is a clone of the old location, or has another address'
    if (sources.length === 0 || isClone) continue
    await withMetadata(settings, sources.at(-1)!.location, (metadata) => commitToErasure(metadata, arrivedBy!))
    for (const source of sources)
      if (!(await withStorage(settings, source.location, (storage) => eraseShards(storage, signal)))) return false
    await withMetadata(settings, location, (metadata) => metadata.put(METADATA_KEY.cleared))
  }
  if (problem && isOriginUnerased(history))
    refuseOption('movedFrom', `${problem}. Set it again, or delete the old location and run \`sojourn move release\``)
  return true
}
