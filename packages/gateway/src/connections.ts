/**
 * The registry of a listener's client connections. It enforces `maxConnections`, closes silent connections, and drains
 * all of them at shutdown.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '@sojourn/core/internal'
import { type Pause, pause, SojournError } from '@sojourn/core/internal'
import type { ShardOwners } from '@sojourn/wire'
import type { Connected } from './connection-host.js'
import type { ListenerLimits } from './limits.js'

/** How long a client has to close a direct connection whose slot another client needs. */
const LEAVE_MS = 5_000

export class Connections {
  readonly #clock: Clock
  readonly #limits: ListenerLimits
  readonly #connections = new Set<Connected>()
  /** The connections that have authenticated. */
  readonly #authenticated = new Set<Connected>()
  /** The owner of each shard. While this is empty, clients send all their calls to this process. */
  #owners: ShardOwners = { urls: [], owners: [] }
  #draining: Pause | undefined
  isDraining = false

  constructor(clock: Clock, limits: ListenerLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  get known(): number {
    return this.#authenticated.size
  }

  /** The number of unanswered requests on all connections. */
  get inFlight(): number {
    return [...this.#connections].reduce((sum, { inFlight }) => sum + inFlight, 0)
  }

  add<T extends Connected>(connection: T): T {
    this.#connections.add(connection)
    return connection
  }

  /**
   * Registers an authenticated client. At the limit, a main connection displaces a direct one, which is only a
   * shortcut. @throws OVERLOADED if there are too many
   */
  admit(connection: Connected): void {
    const { maxConnections } = this.#limits
    if (this.#authenticated.size >= maxConnections) {
      const spare = connection.isDirect ? undefined : [...this.#authenticated].find(({ isDirect }) => isDirect)
      const error = new SojournError('OVERLOADED', `${maxConnections} clients are connected (maxConnections)`, {
        limit: maxConnections,
      })
      if (spare === undefined) throw error
      this.#authenticated.delete(spare)
      spare.drain()
      this.#clock.after(LEAVE_MS, () => spare.refuse(error))
    }
    this.#authenticated.add(connection)
  }

  get owners(): ShardOwners {
    return this.#owners
  }

  showOwners(owners: ShardOwners): void {
    if (isDeepStrictEqual(owners, this.#owners)) return
    this.#owners = owners
    for (const connection of this.#authenticated) connection.showOwners?.()
  }

  ended(connection: Connected): void {
    this.#authenticated.delete(connection)
    this.#connections.delete(connection)
    if (this.#connections.size === 0) this.#draining?.end()
  }

  recheck(): void {
    for (const connection of this.#connections) connection.recheck()
  }

  /** Closes connections that have been silent for too long. @param now the monotonic time */
  refuseSilent(now: number): void {
    const { maxSilenceMs } = this.#limits
    for (const connection of this.#connections)
      if (now - connection.lastActiveAt > maxSilenceMs)
        connection.refuse(new SojournError('LINK_TIMEOUT', `the client was silent for ${maxSilenceMs} ms`))
  }

  /** Asks every client to disconnect, and closes the remaining connections after `drainMs`. */
  async drain(drainMs: number): Promise<void> {
    for (const connection of this.#connections) connection.drain()
    if (drainMs > 0 && this.#connections.size > 0) {
      this.#draining = pause(this.#clock, drainMs)
      await this.#draining.over
    }
    for (const connection of this.#connections) connection.destroy()
  }
}
