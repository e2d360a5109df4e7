/** A listener's connections. It enforces `maxConnections`, closes silent connections, and drains all at shutdown. */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, type Pause, pause, SojournError } from '@sojourn/core/internal'
import type { ShardOwners } from '@sojourn/wire'
import { type ListenerLimits, overloadedError } from './limits.js'

/** How long a client has to close a direct connection whose slot another client needs. */
const DISPLACE_GRACE_MS = 5_000

/** A WebSocket connection or an HTTP request, as the listener sees it. */
export interface TrackedConnection {
  /** The monotonic time at which the latest frame arrived. */
  readonly lastActiveAt: number
  /** The number of unanswered requests. */
  readonly inFlight: number
  /** True for an extra connection straight to a shard's owner. The client can do without it, using its main one. */
  readonly isDirect?: boolean
  /** Sends the client the current owner of each shard. */
  showOwners?(): void
  /** Asks the client to disconnect, because the server is stopping. */
  drain(): void
  /** Checks the token again. Closes the connection if it is no longer valid, and applies its new scope otherwise. */
  recheckToken(): void
  /** Closes the connection, and sends the reason. */
  refuse(error: SojournError): void
  destroy(): void
}

export class Connections {
  readonly #clock: Clock
  readonly #limits: ListenerLimits
  readonly #connections = new Set<TrackedConnection>()
  readonly #authenticated = new Set<TrackedConnection>()
  /** The owner of each shard. While this is empty, clients send all their calls to this process. */
  #owners: ShardOwners = { urls: [], owners: [] }
  /** The wait of {@link drain}, which ends early when the last connection closes. */
  #shutdownWait: Pause | undefined
  isDraining = false

  constructor(clock: Clock, limits: ListenerLimits) {
    this.#clock = clock
    this.#limits = limits
  }

  get authenticatedCount(): number {
    return this.#authenticated.size
  }

  /** The number of unanswered requests on all connections. */
  get inFlight(): number {
    return [...this.#connections].reduce((sum, { inFlight }) => sum + inFlight, 0)
  }

  add<T extends TrackedConnection>(connection: T): T {
    this.#connections.add(connection)
    return connection
  }

  /**
   * Registers an authenticated client. At the limit, a main connection evicts a direct one, which is only a shortcut.
   * @throws OVERLOADED if there are too many
   */
  admit(connection: TrackedConnection): void {
    const { maxConnections } = this.#limits
    if (this.#authenticated.size >= maxConnections) {
      const displaced = connection.isDirect ? undefined : [...this.#authenticated].find(({ isDirect }) => isDirect)
      const error = overloadedError(
        maxConnections,
        `${maxConnections} clients are connected (maxConnections). Connect once in each process, or raise it in the server's clients.limits`,
      )
      if (displaced === undefined) throw error
      this.#authenticated.delete(displaced)
      displaced.drain()
      this.#clock.after(DISPLACE_GRACE_MS, () => displaced.refuse(error))
    }
    this.#authenticated.add(connection)
  }

  get owners(): ShardOwners {
    return this.#owners
  }

  publishOwners(owners: ShardOwners): void {
    if (isDeepStrictEqual(owners, this.#owners)) return
    this.#owners = owners
    for (const connection of this.#authenticated) connection.showOwners?.()
  }

  remove(connection: TrackedConnection): void {
    this.#authenticated.delete(connection)
    this.#connections.delete(connection)
    if (this.#connections.size === 0) this.#shutdownWait?.end()
  }

  recheckTokens(): void {
    for (const connection of this.#connections) connection.recheckToken()
  }

  /** Closes connections that have been silent for too long. @param now the monotonic time */
  closeSilent(now: number): void {
    const { maxSilenceMs } = this.#limits
    for (const connection of this.#connections)
      if (now - connection.lastActiveAt > maxSilenceMs)
        connection.refuse(new SojournError('LINK_TIMEOUT', `the client was silent for ${maxSilenceMs} ms`))
  }

  /** Asks every client to disconnect, and closes the remaining connections after `drainMs`. */
  async drain(drainMs: number): Promise<void> {
    for (const connection of this.#connections) connection.drain()
    if (drainMs > 0 && this.#connections.size > 0) {
      this.#shutdownWait = pause(this.#clock, drainMs)
      await this.#shutdownWait.over
    }
    for (const connection of this.#connections) connection.destroy()
  }
}
