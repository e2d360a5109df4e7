/** The SQL statements of a region. */
import { PAGE_BYTES, PAGE_ROWS } from '../shared/pages.js'
import type { TableNames } from './tables.js'

export interface Statement {
  /** A direct connection prepares a statement with a name only once. */
  readonly name?: string
  readonly text: string
}

/** A shard has two logs, whose ends are in the table `heads`. */
export const JOURNAL = 0
export const ROWS = 1

/** Reads the next rows of a table. The row that exceeds the size of a chunk is the last one. */
const chunk = (table: string, key: string, value: string, after: string): string =>
  `select ${key}, ${value} from (
    select ${key}, ${value}, sum(octet_length(${value})) over (order by ${key}) - octet_length(${value}) as before
    from (select ${key}, ${value} from ${table} where shard = $1 ${after} order by ${key} limit ${PAGE_ROWS}) next
  ) chunk where before < ${PAGE_BYTES} order by ${key}`

/**
 * The row with the end of a shard's journal. While any old snapshot is open, such as that of pg_dump, the index leads
 * through every version of the row since then. So the writer says where it has left the row, and mostly needs no index.
 */
const headOf = (heads: string, shard: string, hint: string): string =>
  `coalesce(
    (select ctid from ${heads} h where ctid = ${hint} and (h.shard = ${shard} and part = ${JOURNAL}) is true),
    (select ctid from ${heads} h where h.shard = ${shard} and part = ${JOURNAL}))`

const storageStatements = ({ heads, journal, rows, leases }: TableNames) => ({
  /** An entry of one shard. Changes nothing if its journal does not end as the writer expects. Returns the next hint. */
  append: `with step as (
      update ${heads} set number = number + 1, last = $4
      where ctid = ${headOf(heads, '$1', '$5::tid')} and run = $2 and number = $3 returning shard, number, ctid as hint),
    entry as (insert into ${journal} select shard, number, $6 from step)
    select shard, hint from step`,
  /** Entries of several shards. Returns those that were written. For one shard, it takes a third more time. */
  appendAll: `with given as materialized (
      select *, ${headOf(heads, 'given.shard', 'given.hint')} as found
      from unnest($1::int[], $2::text[], $3::bigint[], $4::text[], $5::tid[], $6::int[], $7::int[])
        given(shard, run, after, id, hint, start, size)),
    step as (
      update ${heads} head set number = head.number + 1, last = given.id from given
      where head.ctid = given.found and head.run = given.run and head.number = given.after
      returning head.shard, head.number, head.ctid as hint, given.start, given.size),
    entry as (insert into ${journal} select shard, number, substring($8::bytea from start for size) from step)
    select shard, hint from step`,
  write: `with step as (
      update ${heads} set number = number + 1, last = $4
      where shard = $1 and part = ${ROWS} and run = $2 and number = $3 returning shard),
    deleted as (delete from ${rows} r using step where r.shard = step.shard and r.key = any($5::bytea[])),
    put as (
      insert into ${rows} select shard, substring($6::bytea from key for key_size), substring($6 from value for value_size)
      from step, unnest($7::int[], $8::int[], $9::int[], $10::int[]) p(key, key_size, value, value_size)
      on conflict (shard, key) do update set value = excluded.value)
    select shard from step`,
  /**
   * A write that finds its own id was committed, but its wait for the synchronous standby may have been cut off. So
   * this touches its row: that commit waits until the standby has both.
   */
  ends: `with own as (
      update ${heads} set last = last where shard = any($1::int[]) and part = $2 and last = any($3::text[]))
    select shard, run, number::float8 as number, last from ${heads} where shard = any($1::int[]) and part = $2`,
  entries: `select number::float8 as number, bytes from (
    ${chunk(journal, 'number', 'bytes', 'and number > $2')}) entry order by 1`,
  drop: `with owner as (select shard from ${heads} where shard = $1 and part = ${JOURNAL} and run = $2),
    dropped as (
      delete from ${journal} j using owner where j.shard = owner.shard and number <= $3
      returning octet_length(bytes) as bytes)
    select (select count(*) from owner)::int as owners, coalesce(sum(bytes), 0)::float8 as bytes from dropped`,
  get: `select value from ${rows} where shard = $1 and key = $2`,
  /** Values of several shards, in the order of the keys. A subquery always uses the index. */
  getAll: `select (select value from ${rows} r where r.shard = given.shard and r.key = given.key) as value
    from unnest($1::int[], $2::bytea[]) with ordinality given(shard, key, at) order by at`,
  firstRows: chunk(rows, 'key', 'value', ''),
  nextRows: chunk(rows, 'key', 'value', 'and key > $2'),
  release: `update ${leases} set member = null where shard = $1 and run = $2`,
})

/**
 * Notes since when the server is the primary. Each statement asks for the timeline itself, because the connection to a
 * pooler outlives a failover.
 */
const noteFailover = ({ notes }: TableNames, timeline: string): string =>
  `update ${notes} set text = ${timeline}, since = clock_timestamp() where name = 'timeline' and text <> ${timeline}`

const regionStatements = (tables: TableNames, { members, leases, heads, journal, notes } = tables) => ({
  /**
   * Takes a free lease, and excludes the former owner, in one step. Has the same effect if it is repeated. Also takes a
   * lease that this process has already, because the answer of the first attempt can be lost.
   *
   * A standby may lack the last leases, on which their owners still rely. So after a failover, it gives none until they
   * have expired.
   */
  open: (timeline: string) => `with failover as (${noteFailover(tables, timeline)}),
    lease as (
      update ${leases} set run = $2, member = $3, address = $4, expires = clock_timestamp() + $5 * interval '1 ms'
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
   * Renews the leases of the given runs. Returns the live members, and the owners of the shards. Those of this process
   * have the ends of their logs.
   */
  renew: (timeline: string) => `with failover as (${noteFailover(tables, timeline)}),
    me as (
      insert into ${members} values ($1, $2, clock_timestamp() + $3 * interval '1 ms')
      on conflict (id) do update set expires = excluded.expires returning id),
    mine as (
      update ${leases} set expires = clock_timestamp() + $3 * interval '1 ms'
      where member = $1 and run = any($4::text[]) and expires > clock_timestamp() returning shard)
    select null::int as shard, id, address, null as run, null::float8 as head, null::float8 as written
      from ${members} where expires > clock_timestamp() and id <> $1
    union all select null, id, $2, null, null, null from me
    union all select shard, member, address, null, null, null from ${leases}
      where expires > clock_timestamp() and member <> $1
    union all select shard, $1, $2, j.run, j.number, r.number
      from mine join ${heads} j using (shard) join ${heads} r using (shard) where j.part = ${JOURNAL} and r.part = ${ROWS}`,
  readNote: `select text from ${notes} where name = $1`,
  writeNote: `insert into ${notes} values ($1, $2) on conflict (name) do update set text = excluded.text`,
  /** The update changes nothing, and waits for a concurrent insert. */
  claimNote: `insert into ${notes} as note values ($1, $2) on conflict (name) do update set text = note.text returning text`,
  removeNote: `delete from ${notes} where name = $1`,
  leave: `delete from ${members} where id = $1 or expires < clock_timestamp()`,
})

type Texts = ReturnType<typeof storageStatements> & ReturnType<typeof regionStatements>

/** Some depend on the session's expression for the timeline. */
export type Statements = {
  readonly [name in keyof Texts]: Texts[name] extends string ? Statement : (timeline: string) => Statement
}

export const statementsFor = (tables: TableNames): Statements => {
  const named = Object.entries({ ...storageStatements(tables), ...regionStatements(tables) }).map(([key, text]) => {
    const name = `sojourn_${key}`
    return [key, typeof text === 'string' ? { name, text } : (timeline: string) => ({ name, text: text(timeline) })]
  })
  return Object.fromEntries(named) as Statements
}
