/** Measures for how long a range of keys has no link between two regions. */

import type { WorldTime } from '../machine/time.js'
import type { Site } from '../processes/site.js'
import type { MovesHistory } from './history.js'

const LOOK_MS = 250
/** No region has more shards. */
const RANGES = 16

export class LinkPauses {
  longest: MovesHistory['linkPause'] = { ms: 0, what: '' }
  readonly #sites: readonly Site[]
  readonly #time: WorldTime
  /** When each was last seen with a link. */
  readonly #linkedAt = new Map<string, number>()

  constructor(sites: readonly Site[], time: WorldTime) {
    this.#sites = sites
    this.#time = time
  }

  /** @param isOver ends the measurement */
  watch(isOver: () => boolean): void {
    const { now } = this.#time
    for (const site of this.#sites)
      for (const { shard, process, replica } of site.shards) {
        const ranges = RANGES / process.opened!.roster.owners.length
        for (const [peer, { state }] of Object.entries(replica.links))
          for (let range = shard * ranges; state !== 'down' && range < (shard + 1) * ranges; range++)
            this.#linkedAt.set(`range ${range} from ${site.name} to ${peer}`, now)
      }
    for (const [link, at] of this.#linkedAt)
      if (now - at > this.longest.ms) this.longest = { ms: now - at, what: `${link}, from ${at.toFixed(0)} ms` }
    this.#time.schedule(LOOK_MS, () => isOver() || this.watch(isOver))
  }
}
