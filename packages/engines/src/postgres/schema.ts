/** The tables of a region, and their creation. */
import type { RegionNote } from '../shared/database.js'
import type { PostgresSession } from './session.js'
import { literal, makePrivate, TABLES, type TableNames } from './tables.js'

/** An advisory lock, taken while tables are created. Any constant. */
const CREATION_LOCK = 0x50_4a_52_4e

/**
 * A row of `heads` is the end of a log: part 0 of a shard is its journal, part 1 the writes of its rows. Whoever opens
 * the shard sets `run`, and every write names it, so a former owner cannot write. `last` identifies the last write.
 *
 * The note `timeline` tells since when the present server is the primary: see `open` in `statements.ts`.
 */
const creation = (
  tables: TableNames,
  isSchemaMissing: boolean,
  { format, region, shards, server }: RegionNote,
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
  insert into ${tables.region} values (true, ${format}, ${literal(region)}, ${shards}, '${server}')
    on conflict do nothing;
  insert into ${tables.leases} (shard) select generate_series(0, shards - 1) from ${tables.region} on conflict do nothing;
  insert into ${tables.heads} (shard, part, epoch, number)
    select shard, part, 0, 0 from ${tables.leases}, generate_series(0, 1) part on conflict do nothing;
  insert into ${tables.notes} values ('timeline', ${timeline}, '-infinity') on conflict do nothing;`

/**
 * Creates missing tables. Any number of processes may do it at the same time.
 * @throws STORE_FAILED
 */
export const prepareTables = async (
  session: PostgresSession,
  tables: TableNames,
  wanted: RegionNote,
): Promise<RegionNote> => {
  const [found] = await session.query<{ any: boolean; all: boolean; schema: boolean }>(
    {
      text: `select to_regclass($1) is not null as any, to_regclass($2) is not null as all,
        to_regnamespace($3) is not null as schema`,
    },
    // Older versions have not created the notes.
    [tables.region, tables.notes, tables.schema],
  )
  // Even `if not exists` needs the right to create a schema.
  const isSchemaMissing = tables.schema !== undefined && !found!.schema
  // Other roles may depend on their rights to existing tables.
  const privacy = found!.any ? '' : makePrivate(TABLES.map((name) => tables[name]))
  if (!found!.all) await session.execute(creation(tables, isSchemaMissing, wanted, session.timeline) + privacy)
  return (await noteIn(session, tables))!
}

const noteIn = async (session: PostgresSession, { region }: TableNames): Promise<RegionNote | undefined> =>
  (await session.query<RegionNote>({ text: `select format, region, shards, server from ${region}` }, []))[0]

/** Undefined if the tables do not exist. @throws STORE_FAILED */
export const findRegion = async (session: PostgresSession, tables: TableNames): Promise<RegionNote | undefined> => {
  const text = 'select to_regclass($1) is not null as any'
  const [found] = await session.query<{ any: boolean }>({ text }, [tables.region])
  return found!.any ? noteIn(session, tables) : undefined
}
