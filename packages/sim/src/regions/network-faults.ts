/**
 * Injects network faults between simulated regions: partitions, flapping links, slow readers, latency spikes, and lost
 * or duplicated frames. Each fault names its `ways` (directions, written `from>to`), which wire-faults.ts then changes.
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
  readonly #wireFaults: WireFaults
  readonly #random: Prng
  readonly #repairs: Repairs

  constructor(wires: WireFaults, random: Prng, repairs: Repairs) {
    this.#wireFaults = wires
    this.#random = random
    this.#repairs = repairs
  }

  apply(fault: NetworkFaultKind, { ms, amount = 0, ways = [], reset = false }: FaultStep): void {
    const wires = this.#wireFaults
    switch (fault) {
      case 'partition':
      case 'one-way':
        wires.cut(ways, reset, ms)
        break
      case 'flapping':
        // The ways are blocked for `amount` milliseconds, then open for as long, and so on.
        for (let delayMs = 0; delayMs < ms; delayMs += 2 * amount) {
          const cut = () => wires.cut(ways, reset, amount)
          if (delayMs === 0) cut()
          else this.#repairs.scheduleUnlessHealed(delayMs, cut)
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

  /** Blocks the ways one by one during the first half of `ms`, and unblocks them in another order during the second. */
  #swizzle(ways: readonly string[], ms: number): void {
    const halfMs = ms / 2
    const healOrder = this.#random.shuffled(ways)
    const healTimes = new Map(healOrder.map((way, index) => [way, halfMs + (halfMs * (index + 1)) / ways.length]))
    for (const [index, way] of this.#random.shuffled(ways).entries()) {
      const delayMs = (halfMs * index) / ways.length
      this.#repairs.scheduleUnlessHealed(delayMs, () =>
        this.#wireFaults.cut([way], false, healTimes.get(way)! - delayMs),
      )
    }
  }
}
