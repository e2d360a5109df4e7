/**
 * One connection to the primary server of a PostgreSQL database, with settings that make commits durable.
 *
 * A pooler may run each transaction on a different server connection, which the app then reuses. Behind a pooler,
 * settings therefore last for one transaction only, and statements are not prepared by name. A direct connection does
 * prepare them, so that the server need not plan each one again. A write sends no `BEGIN` and `COMMIT`, because a
 * process that paused between them would hold the lock on its shard, and block a takeover.
 */
import { rejection, SojournError } from '@sojourn/core/internal'
import type { QueryConfig, QueryResult } from 'pg'
import { storeError } from '../shared/failure.js'
import { connectToFirstReady } from '../shared/first-ready.js'
import type { DatabaseSession, DriverOptions } from '../shared/reconnecting-connection.js'
import { connectClient, type PostgresClient, type PostgresDriver } from './client.js'
import { isTransient, toStoreError } from './failure.js'
import { describeServers, type PostgresLocation } from './location.js'
import { PoolerClient } from './pooled.js'
import type { Statement } from './statements.js'

type SessionOptions = DriverOptions<PostgresDriver, PostgresLocation>

export class PostgresSession implements DatabaseSession {
  isOpen = true
  readonly #client: PostgresClient
  readonly #name: string
  /** Sends the statements if the server is behind a pooler. Undefined for a direct connection. */
  #pooler: PoolerClient | undefined
  /** True if the server stopped waiting for its synchronous standby. It then only warns, and still reports success. */
  #isUnreplicated = false
  #timeline = "''"

  private constructor(client: PostgresClient, name: string) {
    this.#client = client
    this.#name = name
    // An idle connection must not keep the process alive. Pending calls do that with their timers.
    client.connection.stream.unref()
    client.on('error', () => this.abort())
    client.on('end', () => {
      this.isOpen = false
    })
    client.on('notice', ({ routine, code }) => {
      if (routine === 'SyncRepWaitForLSN' && code !== '00000') this.#isUnreplicated = true
    })
  }

  /** Connects to the first server that accepts writes. @throws STORE_FAILED, INVALID_OPTION */
  static async open(options: SessionOptions): Promise<PostgresSession> {
    const { driver, location, limits, clock } = options
    const attempts = location.hosts.map((server) => async () => {
      const name = describeServers({ hosts: [server] })
      let session: PostgresSession | undefined
      try {
        session = new PostgresSession(await connectClient(driver, location, server, limits.connectTimeoutMs), name)
        await session.#configure(options)
        return session
      } catch (error) {
        session?.abort()
        throw toStoreError(error, name)
      }
    })
    return connectToFirstReady(clock, attempts, isTransient)
  }

  /** Checks and configures the server. @throws STORE_FAILED if it is read-only, or could lose confirmed writes */
  async #configure({ driver, location, limits }: SessionOptions): Promise<void> {
    const [state] = await this.query<ServerState>(SERVER_STATE_QUERY, [])
    const { pid, standby, readonly, durable } = state!
    if (standby || readonly) throw storeError(this.#name, standby ? 'is a standby' : 'is read-only', true)
    if (!durable)
      throw new SojournError(
        'STORE_FAILED',
        `${this.#name} has fsync=off, so a crash would lose sessions that were confirmed as saved. Set fsync=on`,
      )
    try {
      await this.execute(`select ${TIMELINE_SQL}`)
      this.#timeline = TIMELINE_SQL
    } catch (error) {
      // Some hosted services lack this function, because their standbys share the primary's storage.
      if (isTransient(error)) throw error
    }
    // A pooler reports a made-up process id at login, because it has no fixed backend.
    if (location.isPooled || pid !== this.#client.processID)
      this.#pooler = new PoolerClient(driver, this.#client, settingsSql(limits.timeoutMs, 'transaction'))
    else await this.execute(settingsSql(limits.timeoutMs, 'connection'))
  }

  /** An SQL expression whose value changes when a standby is promoted. It is the empty string if unsupported. */
  get timeline(): string {
    return this.#timeline
  }

  /** Executes a statement in its own transaction. Several statements can be in flight at once. */
  async query<R extends object>(statement: Statement, values: readonly unknown[]): Promise<R[]> {
    return (await this.#send({ ...statement, values: [...values] })).rows
  }

  /** Executes several statements in one transaction. */
  async execute(text: string): Promise<void> {
    await this.#send({ text })
  }

  /** Executes a statement that cannot run in a transaction. Behind a pooler, the role's own timeout applies. */
  async executeWithoutTransaction(text: string, timeoutMs: number): Promise<void> {
    if (!this.#pooler) await this.execute(`set statement_timeout = ${timeoutMs}`)
    await this.#client.query(text).catch((error) => rejection(toStoreError(error, this.#name)))
  }

  async #send(query: QueryConfig): Promise<QueryResult> {
    try {
      const result = await (this.#pooler ?? this.#client).query(query)
      if (this.#isUnreplicated) throw storeError(this.#name, 'stopped waiting for its synchronous standby', true)
      return result
    } catch (error) {
      // Closing makes the retry back off, and look for the primary again.
      if (isTransient(error)) this.abort()
      throw toStoreError(error, this.#name)
    }
  }

  async end(): Promise<void> {
    this.isOpen = false
    await this.#pooler?.idle
    await this.#client.end()
  }

  abort(): void {
    this.isOpen = false
    // The driver's end() would wait for the outstanding results.
    this.#client.connection.stream.destroy()
  }
}

interface ServerState {
  readonly pid: number
  readonly standby: boolean
  readonly readonly: boolean
  readonly durable: boolean
}

/** Reads the server's state. Neon counts as durable despite `fsync=off`, because its storage service keeps commits. */
const SERVER_STATE_QUERY: Statement = {
  text: `select pg_backend_pid() as pid, pg_is_in_recovery() as standby,
    current_setting('transaction_read_only')::bool as readonly,
    current_setting('fsync')::bool or coalesce(current_setting('neon.timeline_id', true), '') <> '' as durable`,
}

/** The WAL timeline id, which is the first 8 digits of a WAL file's name. */
const TIMELINE_SQL = 'left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)'

/**
 * Statements may be planned while the tables are empty, but must stay fast when they are large, so index scans are
 * forced. The planner then overestimates their cost and would compile them, so JIT is turned off too.
 */
const PLANNER_SETTINGS = {
  enable_seqscan: "'off'",
  enable_bitmapscan: "'off'",
  enable_sort: "'off'",
  jit: "'off'",
  plan_cache_mode: "'force_generic_plan'",
}

/** Returns a statement that applies the settings. They are not startup options, which poolers reject if unknown. */
const settingsSql = (timeoutMs: number, scope: 'connection' | 'transaction'): string => {
  const calls = Object.entries({
    ...PLANNER_SETTINGS,
    statement_timeout: `'${timeoutMs}'`,
    // All other values already wait for the disk and for a synchronous standby.
    synchronous_commit: "regexp_replace(current_setting('synchronous_commit'), 'off|local', 'on')",
    client_min_messages: "'warning'",
  }).map(([name, value]) => `set_config('${name}', ${value}, ${scope === 'transaction'})`)
  // The condition calls each function, and is never true, so the statement returns no rows.
  return `select where concat(${calls.join(', ')}) = ''`
}
