/** The private database of the bad days, behind a proxy, and the commands that make each kind of database fail. */
import { Redis } from 'ioredis'
import pg from 'pg'
import { Service } from '../processes/service.js'
import { openProxy, type TcpProxy } from '../proxy.js'

/** Turns a fault on or off. */
type Switch = (url: string, isOn: boolean) => Promise<unknown>

interface DatabaseKind {
  /** The script in test/services, and its settings. */
  readonly service: readonly [string, ...string[]]
  readonly rival: string
  readonly readOnly?: Switch
  readonly full?: Switch
}

const sql = async (url: string, ...statements: readonly string[]): Promise<void> => {
  const client = new pg.Client({ connectionString: url })
  await client.connect()
  try {
    for (const statement of statements) await client.query(statement)
  } finally {
    await client.end()
  }
}

const configureRedis = (url: string, name: string, value: number): Promise<unknown> => {
  const client = new Redis(url)
  return client.config('SET', name, value).finally(() => client.disconnect())
}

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
      sql(url, `alter system set default_transaction_read_only = ${isOn}`, 'select pg_reload_conf()'),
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

export interface DayDatabase extends AsyncDisposable {
  readonly kind: DatabaseKind
  readonly service: Service
  readonly proxy: TcpProxy
  /** The address for the apps, which leads through the proxy. */
  readonly url: string
}

export const startDatabase = async (kind: DatabaseKind): Promise<DayDatabase> => {
  const service = await Service.start(...kind.service)
  const url = new URL(service.url)
  const proxy = await openProxy({ host: url.hostname, port: Number(url.port) })
  url.port = new URL(proxy.url).port
  const close = () => proxy.close().then(() => service[Symbol.asyncDispose]())
  return { kind, service, proxy, url: url.href, [Symbol.asyncDispose]: close }
}
