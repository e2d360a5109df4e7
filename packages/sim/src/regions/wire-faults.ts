/**
 * Temporarily blocks or degrades wires of the simulated network, and schedules their repair. A wire is one direction
 * between two machines, written `from>to`. The faults of regions, apps and processes all build on this.
 */
import { endsOf, type Network, type Wire } from '../machine/network.js'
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

  /** Blocks wires for `ms`. With `reset`, their connections break at once instead of timing out. */
  cut(ways: readonly string[], reset: boolean, ms: number): void {
    this.#network.cut(ways, reset)
    this.#repairs.scheduleRepair(ms, () => {
      for (const way of ways) this.#network.unblock(...endsOf(way))
    })
  }

  reset(ways: readonly string[]): void {
    for (const way of ways) this.#network.reset(...endsOf(way))
  }

  /** Changes the properties of wires for `ms`. */
  degrade(ways: readonly string[], ms: number, change: (wire: Wire) => Wire): void {
    for (const way of ways) this.#network.setWire(...endsOf(way), change(this.#network.wire(...endsOf(way))))
    this.#repairs.scheduleRepair(ms, () => this.#restore(ways))
  }

  #restore(ways: readonly string[]): void {
    for (const way of ways) this.#network.setWire(...endsOf(way), this.#healthyWires[way]!)
  }

  /** Restores the wires of the plan. */
  heal(): void {
    this.#network.unblockAll()
    this.#restore(Object.keys(this.#healthyWires))
    this.#network.resetLossy()
  }
}
