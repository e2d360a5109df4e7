/**
 * A simulated database server, on which the processes of a region share their storage. It can hang, slow down, reset
 * its connections, and fail over to a standby that may lack the last statements.
 */
import type { Network } from '../machine/network.js'
import type { Prng } from '../machine/prng.js'
import type { MachineClock, WorldTime } from '../machine/time.js'
import { copyTables, newTables, type SimulatedTables, tablesOf } from './tables.js'

/** Reads or changes the tables atomically. The standby replays it, so it must depend only on its arguments. */
export type SimulatedStatement<T> = (tables: SimulatedTables, now: number) => T

interface LoggedStatement {
  readonly statement: SimulatedStatement<unknown>
  /** The time of the database's clock at the first execution. */
  readonly now: number
  /** Simulated time. */
  readonly at: number
}

export interface DatabaseOptions {
  /** The name of its machine. */
  readonly name: string
  readonly time: WorldTime
  readonly clock: MachineClock
  readonly network: Network
  readonly random: Prng
  /** The average duration of a statement, milliseconds. */
  readonly statementMs: number
  /** How far the standby lags, milliseconds; 0 for synchronous replication. */
  readonly lagMs: number
}

/** An open connection. */
export interface DatabaseConnection {
  readonly machine: string
  reset(): void
}

/** Statements run one after the other. A connection belongs to one server, so a failover breaks all connections. */
export class SimulatedDatabase {
  readonly #options: DatabaseOptions
  #tables = newTables()
  #standby = newTables()
  /** Statements that the standby has not replayed yet. */
  #replicationLog: LoggedStatement[] = []
  /** Statements that wait to run. A failover replaces the array, which cancels the one in progress. */
  #queue: (() => void)[] = []
  #isBusy = false
  #hangsUntil = 0
  #serverNumber = 0
  readonly #connections = new Set<DatabaseConnection>()
  /** The factor by which statements take longer than usual. */
  slowness = 1
  /** The time that each answer waits, without delaying other statements. */
  answerDelayMs = 0
  /** Connections are refused until then. */
  downUntil = 0
  /** The current lag of the standby, milliseconds. */
  lagMs: number

  constructor(options: DatabaseOptions) {
    this.#options = options
    this.lagMs = options.lagMs
  }

  get name(): string {
    return this.#options.name
  }

  get time(): WorldTime {
    return this.#options.time
  }

  get network(): Network {
    return this.#options.network
  }

  get random(): Prng {
    return this.#options.random
  }

  /** The number of the server that accepts connections. */
  get serverNumber(): number {
    return this.#serverNumber
  }

  get isDown(): boolean {
    return this.time.now < this.downUntil
  }

  /** Returns each row's kind: the first character of its key. `split` selects the tables, see `tablesOf`. */
  rowKinds(split?: string): string[] {
    return tablesOf(this.#tables, split).shards.flatMap(({ rows }) =>
      [...rows.keys()].map((key) => String.fromCharCode(Number.parseInt(key.slice(0, 2), 16))),
    )
  }

  /** The values of the rows of each shard. */
  rowValues(split?: string): Uint8Array[][] {
    return tablesOf(this.#tables, split).shards.map(({ rows }) => [...rows.values()])
  }

  metadata(split?: string): SimulatedTables['metadata'] {
    return tablesOf(this.#tables, split).metadata
  }

  addConnection(connection: DatabaseConnection): void {
    this.#connections.add(connection)
  }

  /** Breaks the connections of a machine, or all of them. */
  reset(machine?: string): void {
    for (const connection of this.#connections) {
      if (machine !== undefined && connection.machine !== machine) continue
      this.#connections.delete(connection)
      connection.reset()
    }
  }

  /** Queues a statement. Calls back with its result, or never if the server fails first. */
  run<T>(statement: SimulatedStatement<T>, onResult: (value: T) => void): void {
    this.#queue.push(() => {
      const result = this.#execute(statement)
      if (this.answerDelayMs > 0) this.time.schedule(this.answerDelayMs, () => onResult(result))
      else onResult(result)
    })
    this.#runNextStatement()
  }

  /** Runs a statement at once. */
  runNow(statement: SimulatedStatement<void>): void {
    this.#execute(statement)
  }

  #runNextStatement(): void {
    const { time, random, statementMs } = this.#options
    const queue = this.#queue
    if (this.#isBusy || queue.length === 0 || time.now < this.#hangsUntil) return
    this.#isBusy = true
    time.schedule(random.exponential(statementMs * this.slowness), () => {
      if (queue !== this.#queue) return
      this.#isBusy = false
      queue.shift()!()
      this.#runNextStatement()
    })
  }

  /** Holds all statements for `ms`, while connections stay open. */
  hang(ms: number): void {
    const { time } = this.#options
    this.#hangsUntil = time.now + ms
    time.schedule(ms, () => this.#runNextStatement())
  }

  #execute<T>(statement: SimulatedStatement<T>): T {
    const { time, clock } = this.#options
    const now = clock.wall
    this.#replicationLog.push({ statement, now, at: time.now })
    const result = statement(this.#tables, now)
    while (this.#replicationLog[0] && this.#replicationLog[0].at <= time.now - this.lagMs) this.#replayNextOnStandby()
    return result
  }

  #replayNextOnStandby(): void {
    const { statement, now } = this.#replicationLog.shift()!
    statement(this.#standby, now)
  }

  /**
   * Replaces the server by its standby.
   * @param maxKept the standby still receives a random number of the pending statements, up to this many
   * @returns the simulated time of the first lost statement; undefined if none is lost
   */
  failOver(downMs: number, maxKept = Number.POSITIVE_INFINITY): number | undefined {
    const { time, clock, random } = this.#options
    for (let remaining = random.int(0, Math.min(maxKept, this.#replicationLog.length)); remaining > 0; remaining--)
      this.#replayNextOnStandby()
    const [firstLost] = this.#replicationLog
    this.#replicationLog = []
    this.downUntil = time.now + downMs
    this.#queue = []
    this.#isBusy = false
    this.#hangsUntil = 0
    this.#tables = this.#standby
    this.#serverNumber++
    // A standby that lags may lack the latest leases, so a new timeline invalidates all leases.
    if (this.lagMs > 0) {
      this.#tables.timeline++
      this.#tables.promotedAt = clock.wall + downMs
    }
    this.#standby = copyTables(this.#tables)
    this.reset()
    return firstLost?.at
  }

  /** Takes a backup without members and leases. Returns a function that restores it, with the given metadata. */
  backUp(): (metadata: SimulatedTables['metadata']) => void {
    const { shards, region } = copyTables(this.#tables)
    return (metadata) => {
      const unleasedShards = shards.map((shard) => ({ ...shard, lease: undefined }))
      this.#setTables({ ...newTables(), region, shards: unleasedShards, metadata })
    }
  }

  /** Replaces the tables by a dump of another database, or by empty ones. The leases in a dump are left to expire. */
  replace(source: SimulatedDatabase | undefined): void {
    this.#setTables(source ? source.#tables : newTables())
    // Acts as a new server, so that statements in transit are refused.
    this.#serverNumber++
  }

  #setTables(tables: SimulatedTables): void {
    const { timeline, promotedAt } = this.#tables
    this.#tables = copyTables({ ...tables, timeline, promotedAt })
    this.#standby = copyTables(this.#tables)
    this.#replicationLog = []
    this.#queue = []
    this.#isBusy = false
    this.reset()
  }

  /** Ends hangs, downtime and slowness. */
  heal(): void {
    // If healing cuts a failover short, the wait for old leases counts from now.
    if (this.isDown) this.#tables.promotedAt = Math.min(this.#tables.promotedAt, this.#options.clock.wall)
    this.#hangsUntil = 0
    this.downUntil = 0
    this.slowness = 1
    this.answerDelayMs = 0
    this.#runNextStatement()
  }
}
