/**
 * A process's connections to a database, one for each purpose (appends, reads, bulk work), so that a commit never waits
 * behind a checkpoint.
 */
import {
  type DatabaseCall,
  type DatabaseSession,
  ReconnectingConnection,
  type ReconnectOptions,
} from './reconnecting-connection.js'

/** Lease renewals use the connection for `reads`. */
const PURPOSES = ['appends', 'reads', 'bulk'] as const
export type ConnectionPurpose = (typeof PURPOSES)[number]

interface PoolOptions<S extends DatabaseSession> extends ReconnectOptions<S> {
  /** Returns true if the server refused a connection because it has too many. */
  readonly isAtLimit?: (error: unknown) => boolean
}

export class ConnectionPool<S extends DatabaseSession> {
  readonly #connections: readonly ReconnectingConnection<S>[]

  /** @param connections with fewer than three, the last purposes share a connection */
  constructor(options: PoolOptions<S>, connections: number = PURPOSES.length) {
    // At the server's limit, reuse an open connection, so that any process that can lease shards can also run them.
    const reuseOpenSession = (error: unknown): S => {
      const shared = options.isAtLimit?.(error) ? this.#connections.find(({ session }) => session)?.session : undefined
      if (shared === undefined) throw error
      return shared
    }
    const open = () => options.open().catch(reuseOpenSession)
    this.#connections = Array.from({ length: connections }, () => new ReconnectingConnection({ ...options, open }))
  }

  /** See {@link ReconnectingConnection.run}. */
  run<T>(purpose: ConnectionPurpose, call: DatabaseCall<S, T>, timeoutMs?: number): Promise<T> {
    return this.#connections[Math.min(PURPOSES.indexOf(purpose), this.#connections.length - 1)]!.run(call, timeoutMs)
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.close()))
  }
}
