/**
 * The place that a region has left, as a process of the new place sees it. It keeps its sessions until it is released,
 * and is erased only while every shard of the new place runs (ADR 52).
 */
import { SojournError } from '@sojourn/core/internal'
import type { MoveMarker } from '@sojourn/store'
import type { MoveStatus } from '@sojourn/wire'
import type { RegionHost } from '../host.js'
import type { Membership } from '../membership.js'
import type { RegionSettings } from '../options.js'
import { textOf } from './copies.js'
import { eraseFormers } from './erase.js'
import type { FoundLocation } from './locate.js'
import { type Departure, hasNote, NOTE, noteArrived, putIfAbsent, UNDO } from './move-notes.js'

/** In the new place: a shard lacks the state of the switch. */
const lossNote = ({ attempt }: Departure): string => `incomplete-${attempt}`

const LOSS = `the new place of the region has lost the state of the switch, as in a failover. ${UNDO}`

export class OldLocation {
  /** Undefined if there is nothing to say. */
  status: MoveStatus | undefined
  readonly #settings: RegionSettings
  readonly #present: Membership
  /** Undefined once the old place is erased. */
  #arrived: Departure | undefined

  /** @param total the records that were copied */
  constructor(
    settings: RegionSettings,
    present: Membership,
    { isCommand }: RegionHost,
    { arrived, mustErase, total = 0 }: Pick<FoundLocation, 'arrived' | 'mustErase'> & { total?: number | undefined },
  ) {
    const { where, count } = present
    const hasMovedIn = settings.movedFrom !== undefined && where.target === undefined
    this.#settings = settings
    this.#present = present
    this.#arrived = arrived
    if (!mustErase && !hasMovedIn) return
    const to = hasMovedIn ? where.place.placeName : undefined
    const state = mustErase && !isCommand ? 'erasing' : 'done'
    const keptUntil = state === 'erasing' ? this.#keptUntil : undefined
    this.status = { state, shards: count, to, copied: total, total, reasons: [], ...(keptUntil && { keptUntil }) }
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
  async checkFilled(mark: MoveMarker | undefined): Promise<void> {
    const arrived = this.#arrived
    // Once the old place is gone, an emptied database is an empty region, which its peers fill.
    const mayBeEmpty = arrived?.keptUntil === undefined || (!this.isPending && this.#keptUntil === undefined)
    const isOfSwitch = !arrived || !mark?.filledFor || mark.filledFor === arrived.attempt
    if (mark ? mark.stateRow && isOfSwitch : mayBeEmpty) return
    if (this.status && this.isPending) this.status = { ...this.status, keptUntil: undefined, reasons: [LOSS] }
    if (arrived) await putIfAbsent(this.#present.shards.storage, lossNote(arrived))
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
    const { storage } = this.#present.shards
    if (this.#arrived && (await hasNote(storage, lossNote(this.#arrived))))
      throw new SojournError('STORE_CORRUPT', LOSS)
    return this.#keptUntil && !(await hasNote(storage, NOTE.released)) ? this.#keptUntil : undefined
  }

  /** Returns false if it must be tried again. */
  async #erase(signal: AbortSignal): Promise<boolean> {
    const settings = this.#settings
    const { shards, where } = this.#present
    // A failover may have lost this note alone.
    if (this.#arrived) await noteArrived(shards.storage, this.#arrived)
    const check = () => signal.throwIfAborted()
    // After a split at `movedFrom`, the region is not in its location yet.
    if (where.target) return eraseFormers({ ...settings, movedFrom: undefined }, await settings.movedFrom!(), check)
    return eraseFormers(settings, settings.place, check)
  }
}
