/** A wide-area network: the wires between regions, each with a round trip of 80 ms and a bandwidth. */

import { Bottleneck } from './bottleneck.js'
import { type Listeners, REGIONS, type RegionName, Wires } from './wires.js'

const ROUND_TRIP_MS = 80
export const UNLIMITED = Number.POSITIVE_INFINITY

/** Converts Mbit/s to bytes a millisecond. */
export const bytesPerMsOf = (mbit: number): number => mbit * 125

/** Both directions between a region and each of these peers. */
export const waysBetween = (region: RegionName, ...peers: readonly RegionName[]): string[] =>
  peers.flatMap((peer) => [`${region}>${peer}`, `${peer}>${region}`])

const WAYS = REGIONS.flatMap((from) => REGIONS.filter((to) => to !== from).map((to) => `${from}>${to}`))

export class Wan {
  readonly wires: Wires
  readonly #bottlenecks: readonly Bottleneck[]

  /** Its bandwidth is unlimited at first. */
  constructor(wires: Wires) {
    this.wires = wires
    wires.spoil(WAYS, { kind: 'delay', ms: ROUND_TRIP_MS / 2, jitter: 0 })
    this.#bottlenecks = WAYS.map((way) => {
      const bottleneck = new Bottleneck(UNLIMITED)
      wires.spoil([way], { kind: 'thin', bottleneck })
      return bottleneck
    })
  }

  static async open(listeners: Listeners): Promise<Wan> {
    return new Wan(await Wires.open(listeners))
  }

  /** Gives each direction between two regions this many Mbit/s. */
  limit(mbit: number): void {
    for (const bottleneck of this.#bottlenecks) bottleneck.bytesPerMs = bytesPerMsOf(mbit)
  }

  /** The bytes that have passed so far, by default in all directions, without TCP's headers. */
  bytes(ways: readonly string[] = WAYS): number {
    return this.wires.bytes(ways)
  }
}
