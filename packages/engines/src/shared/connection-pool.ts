/**
 * A process's connections to a database: one each for appends, reads and bulk work, such as scans and checkpoints.
 * So a commit never waits behind a slow request.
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

interface PoolOptions<Session extends DatabaseSession> extends ReconnectOptions<Session> {
  /** Returns true if the server refused a connection because it has too many. */
  readonly isAtLimit?: (error: unknown) => boolean
}

export class ConnectionPool<Session extends DatabaseSession> {
  readonly #connections: readonly ReconnectingConnection<Session>[]

  /** @param connectionCount 1 to 3. With fewer than three, the last purposes share a connection */
  constructor(options: PoolOptions<Session>, connectionCount: number = PURPOSES.length) {
    // If the server is at its connection limit, share a connection that is already open. Otherwise a process could hold
    // leases but have no connection to write to its shards.
    const reuseOpenSession = (error: unknown): Session => {
      const shared = options.isAtLimit?.(error) ? this.#connections.find(({ session }) => session)?.session : undefined
      if (shared === undefined) throw error
      return shared
    }
    const open = () => options.open().catch(reuseOpenSession)
    this.#connections = Array.from({ length: connectionCount }, () => new ReconnectingConnection({ ...options, open }))
  }

  /** See {@link ReconnectingConnection.run}. */
  run<T>(purpose: ConnectionPurpose, call: DatabaseCall<Session, T>, timeoutMs?: number): Promise<T> {
    return this.#connections[Math.min(PURPOSES.indexOf(purpose), this.#connections.length - 1)]!.run(call, timeoutMs)
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.close()))
  }
}
