/** The databases of the bad days, and the commands that make each kind fail. */
import { type ProxiedDatabase, sql, withRedis } from '../database.js'

/** Turns a fault on or off. */
type Switch = (url: string, isOn: boolean) => Promise<unknown>

interface DatabaseKind {
  /** The script in test/services, and its settings. */
  readonly service: readonly [string, ...string[]]
  readonly rival: string
  readonly readOnly?: Switch
  readonly full?: Switch
}

const configureRedis = (url: string, name: string, value: number) =>
  withRedis(url, (client) => client.config('SET', name, value))

/** A really full disk would also stop the server's log. These triggers fail the writes that need new pages. */
const FILL_POSTGRES = `
  create function no_space() returns trigger language plpgsql as $$
    begin raise exception 'No space left on device' using errcode = 'disk_full'; end $$;
  do $$ declare name text; begin
    for name in select tablename from pg_tables where schemaname = 'public' and tablename ~ '(journal|rows|session)$' loop
      execute format('create trigger no_space before insert on %I for each row execute function no_space()', name);
    end loop; end $$`

export const DATABASE_KINDS: { readonly [name: string]: DatabaseKind } = {
  postgres: {
    service: ['postgres'],
    rival: 'connect-pg-simple',
    readOnly: (url, isOn) =>
      sql(url, `alter system set default_transaction_read_only = ${isOn}`).then(() =>
        sql(url, 'select pg_reload_conf()'),
      ),
    full: (url, isOn) => sql(url, isOn ? FILL_POSTGRES : 'drop function no_space cascade'),
  },
  redis: {
    service: ['redis', '--appendonly', 'yes', '--appendfsync', 'always'],
    rival: 'connect-redis',
    readOnly: (url, isOn) => configureRedis(url, 'min-replicas-to-write', Number(isOn)),
    full: (url, isOn) => configureRedis(url, 'maxmemory', Number(isOn)),
  },
  mongodb: { service: ['mongod'], rival: 'connect-mongo' },
}

export type DayDatabase = ProxiedDatabase & { readonly kind: DatabaseKind }
