/**
 * Shard leases in PostgreSQL. A lease is the right of one process to run a shard, and expires by the database server's
 * clock. It is tied to a `run`: the random fencing token that a process picks each time it opens the shard.
 */
import type { Member, SharedStorageOptions } from '@sojourn/core/internal'
import type { ConnectionPool } from '../shared/connection-pool.js'
import type { LeaseRenewal, Leases, OpenedShard, ShardEnd } from '../shared/database.js'
import type { PostgresSession } from './session.js'
import type { Statements } from './statements.js'

/** A row of the `renew` statement: a live member, the owner of a shard, or the ends of a shard's logs. */
type RenewalRow = (Member & { readonly shard: number | null }) | (ShardEnd & { readonly id: null })

export class PostgresLeases implements Leases {
  readonly #pool: ConnectionPool<PostgresSession>
  readonly #sql: Statements
  readonly #region: SharedStorageOptions
  /** The tokens of the shards that are open or being opened here. Only their leases are renewed; the rest expire. */
  readonly #activeRuns = new Set<string>()
  /** The length that the last renewal has asked for. */
  #wantedMs: number | undefined
  /** The monotonic time at which a renewal last listed another process. */
  #sawOthersAt = Number.NEGATIVE_INFINITY
  readonly #restartIfEmptied: (isAlone: boolean) => Promise<void>

  /** @param restartIfEmptied called when no shard has an owner, which is how emptied tables look */
  constructor(
    pool: ConnectionPool<PostgresSession>,
    sql: Statements,
    region: SharedStorageOptions,
    restartIfEmptied: (isAlone: boolean) => Promise<void>,
  ) {
    this.#restartIfEmptied = restartIfEmptied
    this.#pool = pool
    this.#sql = sql
    this.#region = region
  }

  async renew(openShards: readonly ShardEnd[], timeoutMs: number, wantedMs = this.#wantedMs): Promise<LeaseRenewal> {
    this.#wantedMs = wantedMs
    const { member, clock } = this.#region
    const leaseMs = wantedMs ?? this.#region.leaseMs
    const shards = openShards.map(({ shard }) => shard)
    const values = () => [member.id, member.address, leaseMs, [...this.#activeRuns], wantedMs !== undefined, shards]
    const rows = await this.#pool.run(
      'reads',
      (session) => session.query<RenewalRow>(this.#sql.renew(session.timeline), values()),
      timeoutMs,
    )
    const listed = rows.filter((row) => row.id !== null)
    if (listed.some(({ id }) => id !== member.id)) this.#sawOthersAt = clock.monotonic()
    if (rows.every(({ shard }) => shard === null))
      await this.#restartIfEmptied(clock.monotonic() > this.#sawOthersAt + leaseMs)
    return {
      members: listed.filter(({ shard }) => shard === null).map(({ id, address }) => ({ id, address })),
      owners: new Map(listed.flatMap(({ shard, id, address }) => (shard === null ? [] : [[shard, { id, address }]]))),
      ends: rows.filter((row) => row.id === null),
      leaseMs,
    }
  }

  async open(shard: number, run: string): Promise<OpenedShard | undefined> {
    this.#activeRuns.add(run)
    try {
      const opening = await this.#acquire(shard, run)
      if (opening === undefined) this.#activeRuns.delete(run)
      return opening
    } catch (error) {
      // The release is not awaited: if the database does not respond, the lease simply expires.
      this.release({ shard, run }).catch(() => {})
      throw error
    }
  }

  async #acquire(shard: number, run: string): Promise<OpenedShard | undefined> {
    const { member, leaseMs } = this.#region
    // A retry must cover the renewals that were sent meanwhile.
    const values = () => [shard, run, member.id, member.address, this.#wantedMs ?? leaseMs]
    const [journalEnd, rowsEnd] = await this.#pool.run('reads', (session) =>
      session.query<{ number: number; place: string }>(this.#sql.open(session.timeline), values()),
    )
    if (journalEnd === undefined || rowsEnd === undefined) return undefined
    const [extent] = await this.#pool.run('bulk', (session) =>
      session.query<{ first: number | null; bytes: number }>(this.#sql.size, [shard]),
    )
    const firstEntry = extent!.first ?? journalEnd.number + 1
    return {
      shard,
      run,
      storageId: rowsEnd.place,
      head: journalEnd.number,
      written: rowsEnd.number,
      firstEntry,
      bytes: extent!.bytes,
    }
  }

  async release({ shard, run }: Pick<OpenedShard, 'shard' | 'run'>): Promise<void> {
    this.#activeRuns.delete(run)
    await this.#pool.run('reads', (session) => session.query(this.#sql.release, [shard, run]))
  }

  async leave(): Promise<void> {
    await this.#pool.run('reads', (session) => session.query(this.#sql.leave, [this.#region.member.id]))
  }
}
