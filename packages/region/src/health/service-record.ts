/**
 * Records when the region last served users, and which peers were absent then (ADR 9). After a stop or an outage, the
 * region uses this record to decide which peers to wait for, and for how long. It is a metadata entry of the location,
 * because it must survive a crash.
 */
import type { Clock, SharedStorage } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'
import type { Shards } from '../shards/shards.js'

const SERVED_KEY = 'served'
/** How often the entry is written. A region that returns may overestimate its absence by up to this time. */
const INTERVAL_MS = 5_000

export class ServiceRecord {
  /** The absent peers, as they were last read or written. */
  absentPeers: readonly string[] = []
  readonly #clock: Clock
  /** The monotonic time of this process's last write. Infinite during one. */
  #writtenAt = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns the time since the region last served, or 0 if it never has with peers. */
  async read({ notes }: SharedStorage): Promise<number> {
    const { at, absent } = Object(tryParseJson((await notes?.read(SERVED_KEY)) ?? '{}'))
    this.absentPeers = Array.isArray(absent) ? absent : []
    return typeof at === 'number' ? Math.max(0, this.#clock.now() - at) : 0
  }

  /** Brings the entry up to date, if this process runs the first shard. Call it regularly while the region serves. */
  async update(shards: Shards, peers: readonly string[]): Promise<void> {
    if (peers.length === 0 || !shards.own(0)?.isOpen) return
    const ageMs = this.#clock.monotonic() - this.#writtenAt
    const isUnchanged = this.#absentAmong(peers, shards).join() === this.absentPeers.join()
    if (ageMs < (isUnchanged ? INTERVAL_MS : 0)) return
    this.#writtenAt = Number.POSITIVE_INFINITY
    try {
      // Another process may have run the first shard meanwhile.
      if (ageMs > 2 * INTERVAL_MS) await this.read(shards.storage)
      this.absentPeers = this.#absentAmong(peers, shards)
      await shards.storage.notes?.write(SERVED_KEY, JSON.stringify({ at: this.#clock.now(), absent: this.absentPeers }))
    } catch {
      // The shards report a storage that fails.
    }
    this.#writtenAt = this.#clock.monotonic()
  }

  /**
   * Returns the peers that are absent for any shard. While a shard is still finding that out, as after a takeover, a
   * peer that was absent before stays so.
   */
  #absentAmong(peers: readonly string[], { all }: Shards): string[] {
    return peers.filter((peer) => {
      const presences = all.map((shard) => shard.presenceOf(peer))
      return presences.includes('absent') || (presences.includes(undefined) && this.absentPeers.includes(peer))
    })
  }
}
