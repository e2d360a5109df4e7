/**
 * Injects network faults between simulated regions: partitions, flapping links, slow readers, latency spikes, and lost
 * or duplicated frames. It translates each fault of a plan into the primitives of wire-faults.ts.
 */

import type { Prng } from '../machine/prng.js'
import { FAULTS_BETWEEN, type FaultKind, type FaultStep } from '../world/plan.js'
import type { Repairs } from './repairs.js'
import type { WireFaults } from './wire-faults.js'

const KINDS = [...FAULTS_BETWEEN, 'loss', 'duplication'] as const satisfies readonly FaultKind[]

export type NetworkFaultKind = (typeof KINDS)[number]

export const isNetworkFault = (fault: FaultKind): fault is NetworkFaultKind =>
  (KINDS as readonly FaultKind[]).includes(fault)

export class NetworkFaults {
  readonly #wires: WireFaults
  readonly #random: Prng
  readonly #repairs: Repairs

  constructor(wires: WireFaults, random: Prng, repairs: Repairs) {
    this.#wires = wires
    this.#random = random
    this.#repairs = repairs
  }

  apply(fault: NetworkFaultKind, { ms, amount = 0, ways = [], reset = false }: FaultStep): void {
    const wires = this.#wires
    switch (fault) {
      case 'partition':
      case 'one-way':
        wires.cut(ways, reset, ms)
        break
      case 'flapping':
        for (let at = 0; at < ms; at += 2 * amount) {
          const cut = () => wires.cut(ways, reset, amount)
          if (at === 0) cut()
          else this.#repairs.at(at, cut)
        }
        break
      case 'swizzle':
        this.#swizzle(ways, ms)
        break
      case 'disconnect':
        wires.reset(ways)
        break
      case 'slow-reader':
        wires.worsen(ways, ms, (wire) => ({ ...wire, bytesPerMs: amount }))
        break
      case 'spike':
        wires.worsen(ways, ms, (wire) => ({ ...wire, latencyMs: wire.latencyMs + amount, jitterMs: amount }))
        break
      case 'loss':
        wires.worsen(ways, ms, (wire) => ({ ...wire, loss: amount }))
        break
      case 'duplication':
        wires.worsen(ways, ms, (wire) => ({ ...wire, duplication: amount }))
        break
    }
  }

  /** Blocks directions one by one, and unblocks them in another order. */
  #swizzle(ways: readonly string[], ms: number): void {
    const half = ms / 2
    const shuffled = this.#random.shuffled(ways)
    const heals = new Map(shuffled.map((way, index) => [way, half + (half * (index + 1)) / ways.length]))
    for (const [index, way] of this.#random.shuffled(ways).entries()) {
      const at = (half * index) / ways.length
      this.#repairs.at(at, () => this.#wires.cut([way], false, heals.get(way)! - at))
    }
  }
}
