/** Creates the PostgreSQL tables of a region, and reads the row that describes the region. */
import { SojournError } from '@sojourn/core/internal'
import type { RegionDescription } from '../shared/database.js'
import type { PostgresSession } from './session.js'
import { isEmptiedSql, JOURNAL_PART } from './statements.js'
import { quoteLiteral, revokeAccessSql, TABLES, type TableNames } from './tables.js'

/** The key of the advisory lock that serializes table creation. Its value is arbitrary. */
const CREATION_LOCK = 0x50_4a_52_4e

/**
 * Returns the SQL that creates all tables.
 *
 * - `heads` has the ends of each shard's two logs: part 0 is its journal, and part 1 its row writes. `run` is the
 *   fencing token, which the process that opens the shard sets and every write must match. `last` is the id of the
 *   log's last write.
 * - `notes` is a key-value store. Its entry `timeline` records since when the current server has been the primary: see
 *   `open` in `statements.ts`.
 */
const creationSql = (tables: TableNames, isSchemaMissing: boolean): string => `
  ${isSchemaMissing ? `create schema if not exists ${tables.schema};` : ''}
  create table if not exists ${tables.region} (
    id boolean primary key default true check (id), format int not null, region text not null, shards int not null,
    server text not null);
  create table if not exists ${tables.members} (
    id text primary key, address text not null, expires timestamptz not null);
  create table if not exists ${tables.leases} (
    shard int primary key, run text, member text, address text, expires timestamptz) with (fillfactor = 50);
  create table if not exists ${tables.heads} (
    shard int, part int, run text, epoch bigint not null, number bigint not null, last text,
    primary key (shard, part)) with (fillfactor = 20);
  create table if not exists ${tables.journal} (
    shard int, number bigint, bytes bytea not null, primary key (shard, number));
  create table if not exists ${tables.rows} (
    shard int, key bytea, value bytea not null, primary key (shard, key));
  create table if not exists ${tables.notes} (
    name text primary key, text text not null, since timestamptz not null default clock_timestamp());
  alter table ${tables.journal} alter bytes set storage external;
  alter table ${tables.rows} alter value set storage external;`

/** Returns the SQL that starts a region in empty tables. */
const firstRowsSql = (tables: TableNames, { format, region, shards, server }: RegionDescription, timeline: string) => `
  insert into ${tables.region} values (true, ${format}, ${quoteLiteral(region)}, ${shards}, '${server}')
    on conflict do nothing;
  insert into ${tables.leases} (shard) select generate_series(0, shards - 1) from ${tables.region} on conflict do nothing;
  insert into ${tables.heads} (shard, part, epoch, number)
    select shard, part, 0, 0 from ${tables.leases}, generate_series(0, 1) part on conflict do nothing;
  insert into ${tables.notes} values ('timeline', ${timeline}, '-infinity') on conflict do nothing;`

/**
 * Tables get one row with a random key, their *origin*, under a shard that does not exist. If a dump is loaded into the
 * tables of another region, only some tables take their rows, and the second origin shows that.
 */
const ORIGIN_SHARD = -1

const originSql = ({ notes, rows }: TableNames): string => `
  insert into ${notes} values ('tables', random()::text || clock_timestamp()) on conflict do nothing;
  insert into ${rows} select ${ORIGIN_SHARD}, convert_to(text, 'UTF8'), '' from ${notes} where name = 'tables'
    on conflict do nothing;`

/**
 * Starts the region anew in tables that were emptied while it ran, as by a test's `TRUNCATE`. If they were emptied one by
 * one, the shards may have written to some in between, and that is deleted.
 * @param isAlone false if other processes may still rely on their leases. No shard then opens until those have expired
 */
export const restartEmptiedTables = (
  session: PostgresSession,
  tables: TableNames,
  stored: RegionDescription,
  isAlone: boolean,
): Promise<void> =>
  session.execute(
    `select pg_advisory_xact_lock(${CREATION_LOCK}); do ${quoteLiteral(`begin if ${isEmptiedSql(tables)} then
      delete from ${tables.journal};
      delete from ${tables.rows};
      ${isAlone ? '' : `insert into ${tables.notes} values ('timeline', ${session.timeline});`}
      ${firstRowsSql(tables, stored, session.timeline)}
      ${originSql(tables)}
    end if; end`)}`,
  )

/** Describes the content of the tables. One statement sees a region that is being created wholly, or not at all. */
const contentSql = ({ region, heads, journal, rows }: TableNames): string => `
  select exists (select from ${region}) as "hasRegion",
    exists (select from ${rows} where shard = ${ORIGIN_SHARD}) as "hasOrigin",
    (select count(*) > 1 from ${rows} where shard = ${ORIGIN_SHARD})
    or (select count(*) from ${heads}) <> coalesce((select 2 * shards from ${region}), 0)
    or (not exists (select from ${region}) and (exists (select from ${rows}) or exists (select from ${journal})))
    or exists (select from ${heads} h where part = ${JOURNAL_PART}
      and number < (select max(number) from ${journal} j where j.shard = h.shard)) as "isMixed"`

/** @throws STORE_CORRUPT if the tables do not belong together, because they could show sessions that have ended */
const checkContent = async (session: PostgresSession, tables: TableNames) => {
  const text = contentSql(tables)
  const [content] = await session.query<{ hasRegion: boolean; hasOrigin: boolean; isMixed: boolean }>({ text }, [])
  if (!content!.isMixed) return content!
  throw new SojournError(
    'STORE_CORRUPT',
    `the tables ${tables.region} … do not belong together: a dump was loaded in part, or after the app had started. Stop all processes, and drop these tables. Then load the whole dump before the first start, or start empty`,
  )
}

/**
 * Creates missing tables, and returns the stored description of the region. Processes may call it concurrently.
 * @throws STORE_FAILED, STORE_CORRUPT
 */
export const prepareTables = async (
  session: PostgresSession,
  tables: TableNames,
  wanted: RegionDescription,
): Promise<RegionDescription> => {
  const [exists] = await session.query<{ any: boolean; all: boolean; schema: boolean }>(
    {
      text: `select to_regclass($1) is not null as any, to_regclass($2) is not null as all,
        to_regnamespace($3) is not null as schema`,
    },
    // A stored region may lack the table `notes`, and no other. So that one shows whether all tables exist.
    [tables.region, tables.notes, tables.schema],
  )
  // Even `create schema if not exists` needs the CREATE privilege, so it runs only if the schema is missing.
  const isSchemaMissing = tables.schema !== undefined && !exists!.schema
  // The rights on existing tables are the administrator's choice.
  const revokeSql = exists!.any ? '' : revokeAccessSql(TABLES.map((name) => tables[name]))
  const create = (sql: string) => session.execute(`select pg_advisory_xact_lock(${CREATION_LOCK}); ${sql}`)
  const firstRows = firstRowsSql(tables, wanted, session.timeline)
  if (!exists!.all) await create(creationSql(tables, isSchemaMissing) + firstRows + revokeSql)
  const { hasRegion, hasOrigin } = await checkContent(session, tables)
  if (!hasOrigin) await create((hasRegion ? '' : firstRows) + originSql(tables))
  return (await readDescription(session, tables))!
}

const readDescription = async (
  session: PostgresSession,
  { region }: TableNames,
): Promise<RegionDescription | undefined> =>
  (await session.query<RegionDescription>({ text: `select format, region, shards, server from ${region}` }, []))[0]

/** Returns the description of the region, or undefined if its tables do not exist. @throws STORE_FAILED */
export const findRegion = async (
  session: PostgresSession,
  tables: TableNames,
): Promise<RegionDescription | undefined> => {
  const text = 'select to_regclass($1) is not null as any'
  const [exists] = await session.query<{ any: boolean }>({ text }, [tables.region])
  return exists!.any ? readDescription(session, tables) : undefined
}
