/**
 * Temporarily blocks or degrades parts of the simulated network, and schedules their repair. A *way* is one direction
 * between two machines, written `from>to`, and a `Wire` holds its properties. All network faults build on this.
 */
import { type Network, splitWay, type Wire } from '../machine/network.js'
import type { Repairs } from './repairs.js'

export class WireFaults {
  readonly #network: Network
  /** The healthy wires, as the plan defines them. */
  readonly #healthyWires: { readonly [way: string]: Wire }
  readonly #repairs: Repairs

  constructor(network: Network, wires: { readonly [way: string]: Wire }, repairs: Repairs) {
    this.#network = network
    this.#healthyWires = wires
    this.#repairs = repairs
  }

  /** Blocks ways for `ms`. With `reset`, their connections break at once instead of timing out. */
  cut(ways: readonly string[], reset: boolean, ms: number): void {
    this.#network.cut(ways, reset)
    this.#repairs.scheduleRepair(ms, () => {
      for (const way of ways) this.#network.unblock(...splitWay(way))
    })
  }

  reset(ways: readonly string[]): void {
    for (const way of ways) this.#network.reset(...splitWay(way))
  }

  /** Changes the latency, bandwidth, loss or duplication of ways for `ms`. */
  degrade(ways: readonly string[], ms: number, change: (wire: Wire) => Wire): void {
    for (const way of ways) this.#network.setWire(...splitWay(way), change(this.#network.wire(...splitWay(way))))
    this.#repairs.scheduleRepair(ms, () => this.#restore(ways))
  }

  #restore(ways: readonly string[]): void {
    for (const way of ways) this.#network.setWire(...splitWay(way), this.#healthyWires[way]!)
  }

  /** Restores the wires of the plan. */
  heal(): void {
    this.#network.unblockAll()
    this.#restore(Object.keys(this.#healthyWires))
    this.#network.resetLossy()
  }
}
