/**
 * A connection to the primary server of a PostgreSQL database, with safe settings.
 *
 * A pooler may give each transaction another server connection, which the app uses next. So behind one, the settings
 * last for one transaction, and statements have no names (ADR 40).
 */
import { type Clock, SojournError } from '@sojourn/core/internal'
import type { QueryConfig, QueryResult } from 'pg'
import { failure } from '../shared/failure.js'
import { firstReady } from '../shared/first-ready.js'
import type { EngineSettings } from '../shared/options.js'
import type { DatabaseSession } from '../shared/reconnecting-connection.js'
import { connectClient, type PostgresClient, type PostgresDriver } from './client.js'
import { failureOf, isPassing } from './failure.js'
import { nameOf, type PostgresLocation } from './location.js'
import { Pooled } from './pooled.js'
import type { Statement } from './statements.js'

interface SessionOptions {
  readonly driver: PostgresDriver
  readonly location: PostgresLocation
  readonly limits: EngineSettings
  readonly clock: Clock
}

export class PostgresSession implements DatabaseSession {
  readonly #client: PostgresClient
  readonly #name: string
  /** Undefined for a direct connection. */
  #pooled: Pooled | undefined
  #isOpen = true
  /** The server has stopped waiting for its synchronous standby, and still reports a success. */
  #isUnreplicated = false
  #timeline = "''"

  private constructor(client: PostgresClient, name: string) {
    this.#client = client
    this.#name = name
    // Open calls have timers that keep the process alive.
    client.connection.stream.unref()
    client.on('error', () => this.abort())
    client.on('end', () => {
      this.#isOpen = false
    })
    client.on('notice', ({ routine, code }) => {
      if (routine === 'SyncRepWaitForLSN' && code !== '00000') this.#isUnreplicated = true
    })
  }

  /** Connects to the first server that accepts writes. @throws STORE_FAILED, INVALID_OPTION */
  static async open(options: SessionOptions): Promise<PostgresSession> {
    const { driver, location, limits, clock } = options
    const attempts = location.hosts.map((server) => async () => {
      const name = nameOf({ hosts: [server] })
      let session: PostgresSession | undefined
      try {
        session = new PostgresSession(await connectClient(driver, location, server, limits.connectTimeoutMs), name)
        await session.#begin(options)
        return session
      } catch (error) {
        session?.abort()
        throw failureOf(error, name)
      }
    })
    return firstReady(clock, attempts, isPassing)
  }

  /** @throws STORE_FAILED if the server takes no writes, or could lose them after it has confirmed them */
  async #begin({ driver, location, limits }: SessionOptions): Promise<void> {
    const [state] = await this.query<ServerState>(CHECK, [])
    const { pid, standby, readonly, durable } = state!
    if (standby || readonly) throw failure(this.#name, standby ? 'is a standby' : 'is read-only', true)
    if (!durable)
      throw new SojournError(
        'STORE_FAILED',
        `${this.#name} has fsync=off, so a crash would lose sessions that were confirmed as saved. Set fsync=on`,
      )
    try {
      await this.execute(`select ${TIMELINE}`)
      this.#timeline = TIMELINE
    } catch (error) {
      // Some services do not have it, since their standbys share the storage of the primary.
      if (isPassing(error)) throw error
    }
    // A pooler names a process of its own invention, because it has no fixed one.
    if (location.isPooled || pid !== this.#client.processID)
      this.#pooled = new Pooled(driver, this.#client, settingsOf(limits.timeoutMs, 'transaction'))
    else await this.execute(settingsOf(limits.timeoutMs, 'connection'))
  }

  /** An SQL expression whose value changes when a standby becomes the primary; empty if the server does not tell. */
  get timeline(): string {
    return this.#timeline
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Executes a statement in a transaction of its own. Several can be on their way at the same time. */
  async query<R extends object>(statement: Statement, values: readonly unknown[]): Promise<R[]> {
    return (await this.#send({ ...statement, values: [...values] })).rows
  }

  /** Executes several statements in one transaction. */
  async execute(text: string): Promise<void> {
    await this.#send({ text })
  }

  /** Executes a statement that no transaction may contain. Behind a pooler, the timeout of the role applies. */
  async maintain(text: string, timeoutMs: number): Promise<void> {
    if (!this.#pooled) await this.execute(`set statement_timeout = ${timeoutMs}`)
    await this.#client.query(text).catch((error) => Promise.reject(failureOf(error, this.#name)))
  }

  async #send(query: QueryConfig): Promise<QueryResult> {
    try {
      const result = await (this.#pooled ?? this.#client).query(query)
      if (this.#isUnreplicated) throw failure(this.#name, 'stopped waiting for its synchronous standby', true)
      return result
    } catch (error) {
      // The next attempt pauses, and looks for the primary again.
      if (isPassing(error)) this.abort()
      throw failureOf(error, this.#name)
    }
  }

  async end(): Promise<void> {
    this.#isOpen = false
    await this.#pooled?.idle
    await this.#client.end()
  }

  abort(): void {
    this.#isOpen = false
    // The driver's end() would wait for the answers that are missing.
    this.#client.connection.stream.destroy()
  }
}

interface ServerState {
  readonly pid: number
  readonly standby: boolean
  readonly readonly: boolean
  readonly durable: boolean
}

/** Neon runs with `fsync=off`, because a commit is durable in its storage service. */
const CHECK: Statement = {
  text: `select pg_backend_pid() as pid, pg_is_in_recovery() as standby,
    current_setting('transaction_read_only')::bool as readonly,
    current_setting('fsync')::bool or coalesce(current_setting('neon.timeline_id', true), '') <> '' as durable`,
}

const TIMELINE = 'left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)'

/**
 * Statements are planned while the tables may be empty, and must also be fast when they are large: they read rows in
 * the order of the index. The planner takes that for expensive, and would compile such statements to machine code.
 */
const PLANNING = {
  enable_seqscan: "'off'",
  enable_bitmapscan: "'off'",
  enable_sort: "'off'",
  jit: "'off'",
  plan_cache_mode: "'force_generic_plan'",
}

/** A statement without result rows. Not options of the login, because poolers refuse those that they do not know. */
const settingsOf = (timeoutMs: number, scope: 'connection' | 'transaction'): string => {
  const calls = Object.entries({
    ...PLANNING,
    statement_timeout: `'${timeoutMs}'`,
    // The other values already wait for the disk and for a synchronous standby.
    synchronous_commit: "regexp_replace(current_setting('synchronous_commit'), 'off|local', 'on')",
    client_min_messages: "'warning'",
  }).map(([name, value]) => `set_config('${name}', ${value}, ${scope === 'transaction'})`)
  return `select where concat(${calls.join(', ')}) = ''`
}
