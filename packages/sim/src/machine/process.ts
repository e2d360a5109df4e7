/**
 * The simulated process of a single-process region. It supplies the four ports that a replica needs (clock, randomness,
 * storage and transport), and counts the writes and sends on them, so that a fault can crash the process in the middle
 * of an operation.
 */
import type { Clock, Journal, Random, StorageEngine, Transport } from '@sojourn/core/internal'
import type { Disk } from './disk.js'
import { type HostMachine, RunningHost } from './host.js'
import type { Prng } from './prng.js'

/** The machine of a region's process. */
export interface Machine extends HostMachine {
  readonly disk: Disk
}

export class Process extends RunningHost {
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
    const disk = machine.disk.engine(this)
    const transport = machine.network.transport(this)
    this.ports = {
      clock: this.clock,
      random,
      storage: {
        open: async (location) => {
          const storage = await disk.open(location)
          const { journal, rows, place } = storage
          return {
            place,
            close: () => storage.close(),
            journal: Object.create(journal, {
              append: { value: this.#counted(journal.append) },
              sync: { value: this.#counted(journal.sync) },
              drop: { value: this.#counted(journal.drop) },
            }) as Journal,
            rows: { ...rows, write: this.#counted(rows.write) },
          }
        },
      },
      transport: {
        ...transport,
        dial: (url, handler, options) => this.#countingSends(transport.dial(url, handler, options)),
        listen: (at, accept, options) =>
          transport.listen(at, (connection) => accept(this.#countingSends(connection)), options),
      },
    }
  }

  #countingSends<C extends { send(frame: Uint8Array): void; readonly bufferedBytes: number; close(why: string): void }>(
    connection: C,
  ): C {
    const send = (frame: Uint8Array) => {
      connection.send(frame)
      this.#countCall()
    }
    return Object.defineProperties({} as C, {
      send: { value: send },
      bufferedBytes: { get: () => connection.bufferedBytes },
      close: { value: (why: string) => connection.close(why) },
    })
  }

  #counted<A extends unknown[], R>(call: (...args: A) => R): (...args: A) => R {
    return (...args) => {
      const result = call(...args)
      this.#countCall()
      return result
    }
  }

  /** Schedules `crash` for the n-th port call that writes or sends, so that it can fall between any two awaits. */
  dieAfter(calls: number, crash: () => void): void {
    this.#crashCountdown = { calls, crash }
  }

  /** Cancels {@link dieAfter}. */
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
    this.#machine.disk.crashed(this)
  }
}
