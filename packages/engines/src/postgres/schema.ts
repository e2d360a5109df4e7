/** Creates the PostgreSQL tables of a region, and reads the row that describes the region. */
import type { RegionDescription } from '../shared/database.js'
import type { PostgresSession } from './session.js'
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
const creationSql = (
  tables: TableNames,
  isSchemaMissing: boolean,
  { format, region, shards, server }: RegionDescription,
  timeline: string,
): string => `
  select pg_advisory_xact_lock(${CREATION_LOCK});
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
  alter table ${tables.rows} alter value set storage external;
  insert into ${tables.region} values (true, ${format}, ${quoteLiteral(region)}, ${shards}, '${server}')
    on conflict do nothing;
  insert into ${tables.leases} (shard) select generate_series(0, shards - 1) from ${tables.region} on conflict do nothing;
  insert into ${tables.heads} (shard, part, epoch, number)
    select shard, part, 0, 0 from ${tables.leases}, generate_series(0, 1) part on conflict do nothing;
  insert into ${tables.notes} values ('timeline', ${timeline}, '-infinity') on conflict do nothing;`

/**
 * Creates missing tables, and returns the stored description of the region. Processes may call it concurrently.
 * @throws STORE_FAILED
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
    // Older versions did not create the table `notes`, so it shows whether all tables exist.
    [tables.region, tables.notes, tables.schema],
  )
  // Even `create schema if not exists` needs the CREATE privilege, so it runs only if the schema is missing.
  const isSchemaMissing = tables.schema !== undefined && !exists!.schema
  // Only new tables are made private, because other roles may depend on their access to existing ones.
  const revokeSql = exists!.any ? '' : revokeAccessSql(TABLES.map((name) => tables[name]))
  if (!exists!.all) await session.execute(creationSql(tables, isSchemaMissing, wanted, session.timeline) + revokeSql)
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
