/**
 * The simulated process of a single-process region. It supplies the four ports that a replica needs (clock, randomness,
 * storage and transport), and counts the writes and sends on them, so that a fault can crash the process in the middle
 * of an operation.
 */
import type { Clock, Journal, Random, StorageEngine, Transport } from '@sojourn/core/internal'
import type { Disk } from './disk.js'
import { type HostMachine, SimulatedProcess } from './host.js'
import type { Prng } from './prng.js'

/** The machine of a region's process. */
export interface Machine extends HostMachine {
  readonly disk: Disk
}

export class ReplicaProcess extends SimulatedProcess {
  /** Counts the starts of the region's process, from 1. */
  readonly incarnation: number
  readonly #machine: Machine
  /** The pending crash, with the number of port calls that remain until it. */
  #crashCountdown: { calls: number; readonly crash: () => void } | undefined
  readonly ports: {
    readonly clock: Clock
    readonly random: Random
    readonly storage: StorageEngine
    readonly transport: Transport
  }

  constructor(machine: Machine, random: Prng, incarnation = 1) {
    super(machine)
    this.incarnation = incarnation
    this.#machine = machine
    const engine = machine.disk.engine(this)
    const transport = machine.network.transport(this)
    this.ports = {
      clock: this.clock,
      random,
      storage: {
        open: async (location) => {
          const storage = await engine.open(location)
          const { journal, rows, place } = storage
          return {
            place,
            close: () => storage.close(),
            journal: Object.create(journal, {
              append: { value: this.#withCallCount(journal.append) },
              sync: { value: this.#withCallCount(journal.sync) },
              drop: { value: this.#withCallCount(journal.drop) },
            }) as Journal,
            rows: { ...rows, write: this.#withCallCount(rows.write) },
          }
        },
      },
      transport: {
        ...transport,
        dial: (url, handler, options) => this.#withSendCount(transport.dial(url, handler, options)),
        listen: (address, accept, options) =>
          transport.listen(address, (connection) => accept(this.#withSendCount(connection)), options),
      },
    }
  }

  /** Wraps a connection so that each send counts toward a pending crash. */
  #withSendCount<
    C extends { send(frame: Uint8Array): void; readonly bufferedBytes: number; close(reason: string): void },
  >(connection: C): C {
    const send = (frame: Uint8Array) => {
      connection.send(frame)
      this.#countCall()
    }
    return Object.defineProperties({} as C, {
      send: { value: send },
      bufferedBytes: { get: () => connection.bufferedBytes },
      close: { value: (reason: string) => connection.close(reason) },
    })
  }

  /** Wraps a port's method so that each call counts toward a pending crash. */
  #withCallCount<A extends unknown[], R>(call: (...args: A) => R): (...args: A) => R {
    return (...args) => {
      const result = call(...args)
      this.#countCall()
      return result
    }
  }

  /** Calls `crash` after this many more writes and sends, so that the crash can fall between any two awaits. */
  crashAfterCalls(calls: number, crash: () => void): void {
    this.#crashCountdown = { calls, crash }
  }

  /** Cancels {@link crashAfterCalls}. */
  cancelCrash(): void {
    this.#crashCountdown = undefined
  }

  #countCall(): void {
    if (!this.isAlive() || this.#crashCountdown === undefined || --this.#crashCountdown.calls > 0) return
    const { crash } = this.#crashCountdown
    this.#crashCountdown = undefined
    crash()
  }

  override kill(hasPower: boolean): void {
    super.kill(hasPower)
    this.#machine.disk.handleCrash(this)
  }
}

/** The option `memory` of simulated processes. Its default depends on the machine, and a replay must not. */
export const FIXED_MEMORY = '256MB'
