/**
 * Shard leases in PostgreSQL. A lease is the right of one process to run a shard, and expires by the database server's
 * clock. It is tied to a `run`: the random fencing token that a process picks each time it opens the shard.
 */
import type { Member, SharedStorageOptions } from '@sojourn/core/internal'
import type { ConnectionPool } from '../shared/connection-pool.js'
import type { LeaseRenewal, Leases, OpenedShard, ShardEnd } from '../shared/database.js'
import type { PostgresSession } from './session.js'
import type { Statements } from './statements.js'

/** A row of the `renew` statement: a live member if `shard` is null, and otherwise the owner of that shard. */
type RenewalRow = Member & (ShardEnd | { readonly shard: null })

export class PostgresLeases implements Leases {
  readonly #pool: ConnectionPool<PostgresSession>
  readonly #sql: Statements
  readonly #region: SharedStorageOptions
  /** The tokens of the shards that are open or being opened here. Only their leases are renewed; the rest expire. */
  readonly #activeRuns = new Set<string>()

  constructor(pool: ConnectionPool<PostgresSession>, sql: Statements, region: SharedStorageOptions) {
    this.#pool = pool
    this.#sql = sql
    this.#region = region
  }

  async renew(_open: unknown, timeoutMs: number): Promise<LeaseRenewal> {
    const { member, leaseMs } = this.#region
    const rows = await this.#pool.run(
      'reads',
      (session) =>
        session.query<RenewalRow>(this.#sql.renew(session.timeline), [
          member.id,
          member.address,
          leaseMs,
          [...this.#activeRuns],
        ]),
      timeoutMs,
    )
    const leases = rows.filter((row) => row.shard !== null)
    return {
      members: rows.filter(({ shard }) => shard === null).map(({ id, address }) => ({ id, address })),
      owners: new Map(leases.map(({ shard, id, address }) => [shard, { id, address }])),
      ends: leases.filter(({ id }) => id === member.id),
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
    const values = [shard, run, member.id, member.address, leaseMs]
    const [journalEnd, rowsEnd] = await this.#pool.run('reads', (session) =>
      session.query<{ number: number; place: string }>(this.#sql.open(session.timeline), values),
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
