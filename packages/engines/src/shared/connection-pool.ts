/**
 * A process's connections to a database, one for each kind of work (a lane), so that a commit never waits behind a
 * checkpoint.
 */
import {
  type DatabaseCall,
  type DatabaseSession,
  ReconnectingConnection,
  type ReconnectOptions,
} from './reconnecting-connection.js'

/** Lease renewals share the lane `reads`. */
const LANES = ['appends', 'reads', 'bulk'] as const
export type ConnectionPurpose = (typeof LANES)[number]

interface PoolOptions<S extends DatabaseSession> extends ReconnectOptions<S> {
  /** Returns true if the server refused a connection because it has too many. */
  readonly isAtLimit?: (error: unknown) => boolean
}

export class ConnectionPool<S extends DatabaseSession> {
  readonly #connections: readonly ReconnectingConnection<S>[]

  /** @param connections with fewer than three, the last lanes share a connection */
  constructor(options: PoolOptions<S>, connections: number = LANES.length) {
    // At the server's limit, lanes share an open connection, so any process that can lease shards can also run them.
    const share = (error: unknown): S => {
      const shared = options.isAtLimit?.(error) ? this.#connections.find(({ session }) => session)?.session : undefined
      if (shared === undefined) throw error
      return shared
    }
    const open = () => options.open().catch(share)
    this.#connections = Array.from({ length: connections }, () => new ReconnectingConnection({ ...options, open }))
  }

  /** See {@link ReconnectingConnection.run}. */
  run<T>(lane: ConnectionPurpose, call: DatabaseCall<S, T>, timeoutMs?: number): Promise<T> {
    return this.#connections[Math.min(LANES.indexOf(lane), this.#connections.length - 1)]!.run(call, timeoutMs)
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.close()))
  }
}
