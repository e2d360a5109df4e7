/** Keeps track of all client connections, and closes them. */
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '@sojourn/core/internal'
import { type Pause, pause, SojournError } from '@sojourn/core/internal'
import type { ShardOwners } from '@sojourn/wire'
import type { Connected } from './connection-host.js'
import type { ClientLimits } from './limits.js'

/** How long a client may take to leave a connection that gives way. */
const LEAVE_MS = 5_000

export class Connections {
  readonly #clock: Clock
  readonly #limits: ClientLimits
  readonly #connections = new Set<Connected>()
  /** The authenticated ones. */
  readonly #known = new Set<Connected>()
  /** Until this process knows more, clients send all calls to it. */
  #owners: ShardOwners = { urls: [], owners: [] }
  #draining: Pause | undefined
  isDraining = false

  constructor(clock: Clock, limits: ClientLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  get known(): number {
    return this.#known.size
  }

  /** Unanswered requests of all connections. */
  get inFlight(): number {
    return [...this.#connections].reduce((sum, { inFlight }) => sum + inFlight, 0)
  }

  add<T extends Connected>(connection: T): T {
    this.#connections.add(connection)
    return connection
  }

  /** A client has authenticated. A direct connection gives way to others. @throws OVERLOADED if there are too many */
  admit(connection: Connected): void {
    const { maxConnections } = this.#limits
    if (this.#known.size >= maxConnections) {
      const spare = connection.isDirect ? undefined : [...this.#known].find(({ isDirect }) => isDirect)
      const error = new SojournError('OVERLOADED', `${maxConnections} clients are connected (maxConnections)`, {
        limit: maxConnections,
      })
      if (spare === undefined) throw error
      this.#known.delete(spare)
      spare.drain()
      this.#clock.after(LEAVE_MS, () => spare.refuse(error))
    }
    this.#known.add(connection)
  }

  get owners(): ShardOwners {
    return this.#owners
  }

  showOwners(owners: ShardOwners): void {
    if (isDeepStrictEqual(owners, this.#owners)) return
    this.#owners = owners
    for (const connection of this.#known) connection.showOwners?.()
  }

  ended(connection: Connected): void {
    this.#known.delete(connection)
    this.#connections.delete(connection)
    if (this.#connections.size === 0) this.#draining?.end()
  }

  recheck(): void {
    for (const connection of this.#connections) connection.recheck()
  }

  /** @param now monotonic */
  refuseSilent(now: number): void {
    const { maxSilenceMs } = this.#limits
    for (const connection of this.#connections)
      if (now - connection.heardAt > maxSilenceMs)
        connection.refuse(new SojournError('LINK_TIMEOUT', `the client was silent for ${maxSilenceMs} ms`))
  }

  /** Asks every client to leave, and closes the remaining connections after `drainMs`. */
  async drain(drainMs: number): Promise<void> {
    for (const connection of this.#connections) connection.drain()
    if (drainMs > 0 && this.#connections.size > 0) {
      this.#draining = pause(this.#clock, drainMs)
      await this.#draining.over
    }
    for (const connection of this.#connections) connection.destroy()
  }
}
