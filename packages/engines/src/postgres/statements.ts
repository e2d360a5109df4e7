/**
 * The SQL statements of the PostgreSQL engine. `schema.ts` describes the tables. Each operation is one statement, so it
 * takes one round trip and holds no lock while the client is paused.
 *
 * The three writes begin with the same parameters: $1 the shard, $2 the fencing token (`run`), $3 the number of the
 * previous write, $4 the id of this write. They change nothing unless $2 and $3 match the log's row in `heads`.
 */
import { PAGE_BYTES, PAGE_ROWS } from '../shared/pages.js'
import type { TableNames } from './tables.js'

export interface Statement {
  /** On a direct connection, a named statement is prepared only once. */
  readonly name?: string
  readonly text: string
}

/** The values of `heads.part` for a shard's two logs: its journal, and its row writes. */
export const JOURNAL_PART = 0
export const ROWS_PART = 1

/** Selects the next page of a table. The page ends with the first row that takes it past `PAGE_BYTES`. */
const pageSql = (table: string, key: string, value: string, after: string): string =>
  `select ${key}, ${value} from (
    select ${key}, ${value}, sum(octet_length(${value})) over (order by ${key}) - octet_length(${value}) as before
    from (select ${key}, ${value} from ${table} where shard = $1 ${after} order by ${key} limit ${PAGE_ROWS}) next
  ) chunk where before < ${PAGE_BYTES} order by ${key}`

/**
 * Finds the row that stores the end of a shard's journal. While an old snapshot is open, such as pg_dump's, an index
 * lookup visits every version of the row since then. So the writer passes the row's last ctid as a hint, and the index
 * is only a fallback.
 */
const headRowSql = (heads: string, shard: string, hint: string): string =>
  `coalesce(
    (select ctid from ${heads} h where ctid = ${hint} and (h.shard = ${shard} and part = ${JOURNAL_PART}) is true),
    (select ctid from ${heads} h where h.shard = ${shard} and part = ${JOURNAL_PART}))`

const storageStatements = ({ heads, journal, rows, leases }: TableNames) => ({
  /** Appends $6 to one journal. $5 is the ctid hint, and the result has the next one. */
  append: `with step as (
      update ${heads} set number = number + 1, last = $4
      where ctid = ${headRowSql(heads, '$1', '$5::tid')} and run = $2 and number = $3 returning shard, number, ctid as hint),
    entry as (insert into ${journal} select shard, number, $6 from step)
    select shard, hint from step`,
  /** Appends to several journals, and returns the shards written. For one shard, it is a third slower than `append`. */
  appendAll: `with given as materialized (
      select *, ${headRowSql(heads, 'given.shard', 'given.hint')} as found
      from unnest($1::int[], $2::text[], $3::bigint[], $4::text[], $5::tid[], $6::int[], $7::int[])
        given(shard, run, after, id, hint, start, size)),
    step as (
      update ${heads} head set number = head.number + 1, last = given.id from given
      where head.ctid = given.found and head.run = given.run and head.number = given.after
      returning head.shard, head.number, head.ctid as hint, given.start, given.size),
    entry as (insert into ${journal} select shard, number, substring($8::bytea from start for size) from step)
    select shard, hint from step`,
  /** Deletes the rows with the keys $5, and upserts the keys and values that are packed into $6 (see `database.ts`). */
  write: `with step as (
      update ${heads} set number = number + 1, last = $4
      where shard = $1 and part = ${ROWS_PART} and run = $2 and number = $3 returning shard),
    deleted as (delete from ${rows} r using step where r.shard = step.shard and r.key = any($5::bytea[])),
    put as (
      insert into ${rows} select shard, substring($6::bytea from key for key_size), substring($6 from value for value_size)
      from step, unnest($7::int[], $8::int[], $9::int[], $10::int[]) p(key, key_size, value, value_size)
      on conflict (shard, key) do update set value = excluded.value)
    select shard from step`,
  /**
   * Reads the ends of logs after a write was not applied. A write that finds its own id here was committed earlier, but
   * its wait for the synchronous standby may have been interrupted. So this statement touches that row, and its own
   * commit waits until the standby has both.
   */
  ends: `with own as (
      update ${heads} set last = last where shard = any($1::int[]) and part = $2 and last = any($3::text[]))
    select shard, run, number::float8 as number, last from ${heads} where shard = any($1::int[]) and part = $2`,
  entries: `select number::float8 as number, bytes from (
    ${pageSql(journal, 'number', 'bytes', 'and number > $2')}) entry order by 1`,
  /**
   * Deletes journal entries up to $3, and returns their size. `owners` is 0 if the token $2 is outdated, or if the logs
   * end before $4 and $5.
   */
  drop: `with owner as (
      select shard from ${heads} j join ${heads} r using (shard)
      where shard = $1 and j.part = ${JOURNAL_PART} and r.part = ${ROWS_PART} and j.run = $2 and j.number >= $4 and r.number >= $5),
    dropped as (
      delete from ${journal} j using owner where j.shard = owner.shard and number <= $3
      returning octet_length(bytes) as bytes)
    select (select count(*) from owner)::int as owners, coalesce(sum(bytes), 0)::float8 as bytes from dropped`,
  get: `select value from ${rows} where shard = $1 and key = $2`,
  /** Reads rows of several shards, in the order of the given keys. The subquery makes sure that the index is used. */
  getAll: `select (select value from ${rows} r where r.shard = given.shard and r.key = given.key) as value
    from unnest($1::int[], $2::bytea[]) with ordinality given(shard, key, at) order by at`,
  firstRows: pageSql(rows, 'key', 'value', ''),
  nextRows: pageSql(rows, 'key', 'value', 'and key > $2'),
  release: `update ${leases} set member = null where shard = $1 and run = $2`,
})

/**
 * Records the time at which a new server is first seen as the primary. Each statement queries the WAL timeline itself,
 * because a connection to a pooler survives a failover.
 */
const recordFailoverSql = ({ notes }: TableNames, timeline: string): string =>
  `update ${notes} set text = ${timeline}, since = clock_timestamp() where name = 'timeline' and text <> ${timeline}`

/** A condition that is true if none of the rows that a new region begins with is left. */
export const isEmptiedSql = ({ region, leases, heads, notes }: TableNames): string =>
  [leases, region, heads, `${notes} where name = 'timeline'`]
    .map((rows) => `not exists (select from ${rows})`)
    .join(' and ')

const regionStatements = (tables: TableNames, { members, leases, heads, journal, notes } = tables) => ({
  /**
   * Takes a free lease and fences the previous owner, atomically. It is idempotent: it also takes a lease that this
   * process already holds, because the response to the first attempt can be lost.
   *
   * A promoted standby may lack the latest leases, on which their owners still rely. So for one lease period ($5 ms)
   * after a failover, no lease can be taken.
   */
  open: (timeline: string) => `with failover as (${recordFailoverSql(tables, timeline)}),
    lease as (
      update ${leases} set run = $2, member = $3, address = $4,
        expires = greatest(expires, clock_timestamp() + $5 * interval '1 ms')
      where shard = $1 and (member is null or member = $3 or expires <= clock_timestamp())
        and exists (select from ${notes}
          where name = 'timeline' and text = ${timeline} and since <= clock_timestamp() - $5 * interval '1 ms')
      returning shard),
    head as (
      update ${heads} h set run = $2, epoch = epoch + 1 from lease where h.shard = lease.shard
      returning part, number, h.tableoid as relation)
    select number::float8 as number, extract(epoch from pg_postmaster_start_time()) || ' ' || relation as place
    from head order by part`,
  size: `select min(number)::float8 as first, coalesce(sum(octet_length(bytes)), 0)::float8 as bytes
    from ${journal} where shard = $1`,
  /**
   * Renews this process's membership, and its leases with the fencing tokens $4. If $5, that includes expired leases: an
   * unchanged token proves that nobody has opened the shard since. A delayed statement never shortens a lease.
   *
   * Returns the live members, the owner of each shard, and the ends of the logs of the shards $6.
   */
  renew: (timeline: string) => `with failover as (${recordFailoverSql(tables, timeline)}),
    me as (
      insert into ${members} values ($1, $2, clock_timestamp() + $3 * interval '1 ms')
      on conflict (id) do update set expires = excluded.expires returning id),
    mine as (
      update ${leases} set expires = greatest(expires, clock_timestamp() + $3 * interval '1 ms')
      where member = $1 and run = any($4::text[]) and ($5 or expires > clock_timestamp()) returning shard)
    select null::int as shard, id, address, null as run, null::float8 as head, null::float8 as written
      from ${members} where expires > clock_timestamp() and id <> $1
    union all select null, id, $2, null, null, null from me
    union all select shard, member, address, null, null, null from ${leases}
      where expires > clock_timestamp() and member <> $1
    union all select shard, $1, $2, null, null, null from mine
    union all select shard, null, null, j.run, j.number, r.number from ${heads} j join ${heads} r using (shard)
      where shard = any($6::int[]) and j.part = ${JOURNAL_PART} and r.part = ${ROWS_PART}`,
  isEmptied: `select where ${isEmptiedSql(tables)}`,
  readMetadata: `select text from ${notes} where name = $1`,
  writeMetadata: `insert into ${notes} values ($1, $2) on conflict (name) do update set text = excluded.text`,
  /** The no-op update waits for a concurrent insert, and makes the statement return the stored text. */
  claimMetadata: `insert into ${notes} as note values ($1, $2) on conflict (name) do update set text = note.text returning text`,
  removeMetadata: `delete from ${notes} where name = $1`,
  leave: `delete from ${members} where id = $1 or expires < clock_timestamp()`,
})

type StatementTexts = ReturnType<typeof storageStatements> & ReturnType<typeof regionStatements>

/** A statement that needs the connection's timeline expression is a function of it. */
export type Statements = {
  readonly [name in keyof StatementTexts]: StatementTexts[name] extends string
    ? Statement
    : (timeline: string) => Statement
}

export const statementsFor = (tables: TableNames): Statements => {
  const entries = Object.entries({ ...storageStatements(tables), ...regionStatements(tables) }).map(([key, text]) => {
    const name = `sojourn_${key}`
    return [key, typeof text === 'string' ? { name, text } : (timeline: string) => ({ name, text: text(timeline) })]
  })
  return Object.fromEntries(entries) as Statements
}
