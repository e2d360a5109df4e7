/**
 * Measures how long replication between two simulated regions pauses during a move, which [MOVE-7] limits. It tracks
 * fixed ranges of keys instead of shards, because a split changes the number of shards.
 */

import type { WorldTime } from '../machine/time.js'
import type { Site } from '../processes/site.js'
import type { MovesHistory } from './history.js'

const POLL_MS = 250
/** The number of key ranges. No simulated region has more shards than this. */
const KEY_RANGES = 16

export class LinkPauses {
  /** The longest pause so far, with a description of its link. */
  longest: MovesHistory['linkPause'] = { ms: 0, what: '' }
  readonly #sites: readonly Site[]
  readonly #time: WorldTime
  /** When each range was last seen with a link, by range and pair of regions. */
  readonly #lastLinkedAt = new Map<string, number>()

  constructor(sites: readonly Site[], time: WorldTime) {
    this.#sites = sites
    this.#time = time
  }

  /** Polls the links until `isOver` returns true. */
  watch(isOver: () => boolean): void {
    const { now } = this.#time
    for (const site of this.#sites)
      for (const { shard, process, replica } of site.shards) {
        const rangesPerShard = KEY_RANGES / process.opened!.roster.owners.length
        for (const [peer, { state }] of Object.entries(replica.links))
          for (
            let range = shard * rangesPerShard;
            ['live', 'lagging'].includes(state) && range < (shard + 1) * rangesPerShard;
            range++
          )
            this.#lastLinkedAt.set(`range ${range} from ${site.name} to ${peer}`, now)
      }
    for (const [link, linkedAt] of this.#lastLinkedAt)
      if (now - linkedAt > this.longest.ms)
        this.longest = { ms: now - linkedAt, what: `${link}, from ${linkedAt.toFixed(0)} ms` }
    this.#time.schedule(POLL_MS, () => isOver() || this.watch(isOver))
  }
}
