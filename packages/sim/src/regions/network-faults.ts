/**
 * Injects network faults between simulated regions: partitions, flapping links, slow readers, latency spikes, and lost
 * or duplicated frames. It translates each fault of a plan into the primitives of wire-faults.ts.
 */

import type { Prng } from '../machine/prng.js'
import { type FaultKind, type FaultStep, LINK_FAULTS } from '../world/plan.js'
import type { Repairs } from './repairs.js'
import type { WireFaults } from './wire-faults.js'

const NETWORK_FAULTS = [...LINK_FAULTS, 'loss', 'duplication'] as const satisfies readonly FaultKind[]

export type NetworkFaultKind = (typeof NETWORK_FAULTS)[number]

export const isNetworkFault = (fault: FaultKind): fault is NetworkFaultKind =>
  (NETWORK_FAULTS as readonly FaultKind[]).includes(fault)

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
          else this.#repairs.scheduleUnlessHealed(at, cut)
        }
        break
      case 'swizzle':
        this.#swizzle(ways, ms)
        break
      case 'disconnect':
        wires.reset(ways)
        break
      case 'slow-reader':
        wires.degrade(ways, ms, (wire) => ({ ...wire, bytesPerMs: amount }))
        break
      case 'spike':
        wires.degrade(ways, ms, (wire) => ({ ...wire, latencyMs: wire.latencyMs + amount, jitterMs: amount }))
        break
      case 'loss':
        wires.degrade(ways, ms, (wire) => ({ ...wire, loss: amount }))
        break
      case 'duplication':
        wires.degrade(ways, ms, (wire) => ({ ...wire, duplication: amount }))
        break
    }
  }

  /** Blocks directions one by one, and unblocks them in another order. */
  #swizzle(ways: readonly string[], ms: number): void {
    const halfMs = ms / 2
    const shuffled = this.#random.shuffled(ways)
    const healTimes = new Map(shuffled.map((way, index) => [way, halfMs + (halfMs * (index + 1)) / ways.length]))
    for (const [index, way] of this.#random.shuffled(ways).entries()) {
      const at = (halfMs * index) / ways.length
      this.#repairs.scheduleUnlessHealed(at, () => this.#wires.cut([way], false, healTimes.get(way)! - at))
    }
  }
}
