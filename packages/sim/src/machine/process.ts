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
  #fuse: { calls: number; readonly crash: () => void } | undefined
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
              append: { value: this.#burningCall(journal.append) },
              sync: { value: this.#burningCall(journal.sync) },
              drop: { value: this.#burningCall(journal.drop) },
            }) as Journal,
            rows: { ...rows, write: this.#burningCall(rows.write) },
          }
        },
      },
      transport: {
        ...transport,
        dial: (url, handler, options) => this.#burning(transport.dial(url, handler, options)),
        listen: (at, accept, options) =>
          transport.listen(at, (connection) => accept(this.#burning(connection)), options),
      },
    }
  }

  #burning<C extends { send(frame: Uint8Array): void; readonly bufferedBytes: number; close(why: string): void }>(
    connection: C,
  ): C {
    const send = (frame: Uint8Array) => {
      connection.send(frame)
      this.#burn()
    }
    return Object.defineProperties({} as C, {
      send: { value: send },
      bufferedBytes: { get: () => connection.bufferedBytes },
      close: { value: (why: string) => connection.close(why) },
    })
  }

  #burningCall<A extends unknown[], R>(call: (...args: A) => R): (...args: A) => R {
    return (...args) => {
      const result = call(...args)
      this.#burn()
      return result
    }
  }

  /** Schedules `crash` for the n-th port call that writes or sends, so that it can fall between any two awaits. */
  dieAfter(calls: number, crash: () => void): void {
    this.#fuse = { calls, crash }
  }

  /** Cancels {@link dieAfter}. */
  defuse(): void {
    this.#fuse = undefined
  }

  #burn(): void {
    if (!this.isAlive() || this.#fuse === undefined || --this.#fuse.calls > 0) return
    const { crash } = this.#fuse
    this.#fuse = undefined
    crash()
  }

  override kill(hasPower: boolean): void {
    super.kill(hasPower)
    this.#machine.disk.crashed(this)
  }
}
