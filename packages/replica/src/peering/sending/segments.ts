/** Helpers for building *segments*, the frames in which `Outbound` sends a *feed* (the numbered writes) to a peer. */
import { ByteWriter, type FeedId, type SessionKey, writeItem } from '@sojourn/core/internal'
import type { Origin } from '@sojourn/store'
import { encodeMessage, type Omission, type Segment } from '@sojourn/wire'

/** The memory that the peer needs for a decoded item until it is on disk, in addition to its encoded size. */
export const RECEIVED_ITEM_BYTES = 2_048

/**
 * Encodes whole records. Their items can share blocks of memory, because they live only until their frame is encoded.
 */
const itemWriter = new ByteWriter(128 * 1024)

/** Encodes a whole record as an item. */
export const recordItem = (key: SessionKey, record: Uint8Array): Uint8Array =>
  writeItem(itemWriter, { type: 'record', key, record }).take()

/**
 * Collects the `needs` of a segment. For each run of left-out entries and each origin feed, it keeps the first sequence
 * in our feed (`at`) and the last one in the origin feed (`through`).
 */
export class NeedList {
  readonly #needs: Omission[] = []
  #run = new Map<FeedId, { at: number; through: number }>()

  add(at: number, origin: Origin): void {
    const need = this.#run.get(origin.feed)
    if (need) need.through = Math.max(need.through, origin.sequence)
    else this.#run.set(origin.feed, { at, through: origin.sequence })
  }

  /** Ends the current run of left-out entries. Call it before adding an entry that is sent. */
  endRun(): void {
    if (this.#run.size === 0) return
    const needs = [...this.#run].map(([feed, need]) => ({ feed, ...need }))
    this.#needs.push(...needs.sort((a, b) => a.at - b.at))
    this.#run = new Map()
  }

  take(): Omission[] {
    this.endRun()
    return this.#needs.splice(0)
  }
}

/** Caches the last encoded segment. Links at the same position send the same one, so it is encoded only once. */
export class FrameCache {
  #segment: Segment | undefined
  #frame: Uint8Array | undefined

  encode(segment: Segment): Uint8Array {
    if (this.#frame && this.#segment && isSameSegment(segment, this.#segment)) return this.#frame
    this.#segment = segment
    this.#frame = encodeMessage(segment)
    return this.#frame
  }
}

/** A cheap comparison that may miss equal segments. It compares items by identity, since each is encoded only once. */
const isSameSegment = (a: Segment, b: Segment): boolean =>
  a.from === b.from &&
  a.through === b.through &&
  a.mode === b.mode &&
  a.epoch === b.epoch &&
  a.needs.length + a.holds.length + b.needs.length + b.holds.length === 0 &&
  a.items.length === b.items.length &&
  a.items.every((item, index) => item === b.items[index])
