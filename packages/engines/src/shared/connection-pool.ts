/**
 * A process's connections to a database, one for each kind of work (a lane), so that a commit never waits behind a
 * checkpoint.
 */
import {
  type DatabaseCall,
  type DatabaseSession,
  type LineOptions,
  ReconnectingConnection,
} from './reconnecting-connection.js'

/** Lease renewals share the lane `reads`. */
const LANES = ['appends', 'reads', 'bulk'] as const
export type ConnectionPurpose = (typeof LANES)[number]

interface LanesOptions<S extends DatabaseSession> extends LineOptions<S> {
  /** Returns true if the server refused a connection because it has too many. */
  readonly isAtLimit?: (error: unknown) => boolean
}

export class ConnectionPool<S extends DatabaseSession> {
  readonly #lines: readonly ReconnectingConnection<S>[]

  /** @param connections with fewer than three, the last lanes share a connection */
  constructor(options: LanesOptions<S>, connections: number = LANES.length) {
    // At the server's limit, lanes share an open connection, so any process that can lease shards can also run them.
    const share = (error: unknown): S => {
      const shared = options.isAtLimit?.(error) ? this.#lines.find(({ session }) => session)?.session : undefined
      if (shared === undefined) throw error
      return shared
    }
    const open = () => options.open().catch(share)
    this.#lines = Array.from({ length: connections }, () => new ReconnectingConnection({ ...options, open }))
  }

  /** See {@link ReconnectingConnection.run}. */
  run<T>(lane: ConnectionPurpose, call: DatabaseCall<S, T>, timeoutMs?: number): Promise<T> {
    return this.#lines[Math.min(LANES.indexOf(lane), this.#lines.length - 1)]!.run(call, timeoutMs)
  }

  async close(): Promise<void> {
    await Promise.all(this.#lines.map((line) => line.close()))
  }
}
