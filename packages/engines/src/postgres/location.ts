/** Parses a PostgreSQL URL into connection settings, with the same parameters and environment variables as psql. */
import { type DatabaseHost, formatHosts, locationError, parseAddress, parseHost } from '../shared/address.js'
import { IGNORED_PARAMETERS, KNOWN_PARAMETERS, UrlParameters } from './parameters.js'
import { type PostgresTls, tlsSettingsOf } from './tls.js'

export interface PostgresLocation extends PostgresTls {
  /** The servers, in the order in which they are tried. */
  readonly hosts: readonly DatabaseHost[]
  /** If undefined, the driver reads these four from PGUSER, PGPASSWORD, PGDATABASE and PGOPTIONS, as psql does. */
  readonly user: string | undefined
  readonly password: string | undefined
  readonly database: string | undefined
  readonly options: string | undefined
  /** The authentication methods that the server may choose from. Undefined allows all. */
  readonly authMethods: readonly string[] | undefined
  /** The schema of the tables. Undefined selects the first schema in the search path. */
  readonly schema: string | undefined
  readonly prefix: string
  readonly applicationName: string
  /** True if the URL declares a pooler. Undeclared poolers are detected when connecting. */
  readonly isPooled: boolean
  /** If set, `connections` and `connectTimeoutMs` override the engine's options. */
  readonly connections: number | undefined
  readonly connectTimeoutMs: number | undefined
}

const AUTH_METHODS = ['password', 'md5', 'scram-sha-256', 'gss', 'sspi', 'oauth', 'none']
const STANDARD_PORT = 5432
/** PostgreSQL truncates longer identifiers. */
const MAX_NAME_BYTES = 63

/**
 * @example parseLocation('postgres://app:secret@db1,db2:5433/shop?sslmode=verify-full')
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string): PostgresLocation => {
  const address = parseAddress(location, ['postgres', 'postgresql'], {
    known: KNOWN_PARAMETERS,
    ignored: IGNORED_PARAMETERS,
  })
  const parameters = new UrlParameters(address.parameters)
  const schema = parameters.text('schema')
  if (schema !== undefined && (schema === '' || Buffer.byteLength(schema) > MAX_NAME_BYTES))
    throw locationError(`schema must have 1 to ${MAX_NAME_BYTES} bytes`)
  const seconds = parameters.text('connect_timeout') ?? '0'
  if (!/^\s*-?\d{1,6}\s*$/.test(seconds))
    throw parameters.invalidError('connect_timeout', 'must be a number of seconds')
  const hosts = parseHosts(address.authority, parameters)
  if (parameters.text('requirepeer') && hosts.some(({ host }) => host.startsWith('/')))
    throw parameters.invalidError('requirepeer', 'is not supported: Node.js cannot see the user behind a Unix socket')
  return {
    ...tlsSettingsOf(parameters),
    hosts,
    user: parameters.text('user') ?? address.user,
    password: parameters.text('password') ?? address.password,
    database: parameters.text('dbname') ?? address.path,
    options: parameters.text('options'),
    authMethods: parseAuthMethods(parameters),
    schema,
    prefix: address.prefix,
    applicationName: parameters.text('application_name') ?? 'sojourn',
    isPooled: parameters.choice('pgbouncer', ['true', 'false']) === 'true',
    connections: Number(parameters.choice('connections', ['1', '2', '3'])) || undefined,
    connectTimeoutMs: Math.max(0, Number(seconds)) * 1_000 || undefined,
  }
}

/** Parses `require_auth`: `scram-sha-256,md5` allows these two methods, and `!password,!none` allows all others. */
const parseAuthMethods = (parameters: UrlParameters): PostgresLocation['authMethods'] => {
  const text = parameters.text('require_auth')
  if (!text) return undefined
  const negation = text.startsWith('!') ? '!' : ''
  const listedMethods = text.split(',')
  if (!listedMethods.every((listed) => AUTH_METHODS.some((method) => listed === negation + method)))
    throw parameters.invalidError(
      'require_auth',
      `must list some of ${AUTH_METHODS.join(', ')}; all or none with a "!"`,
    )
  return negation ? AUTH_METHODS.filter((method) => !listedMethods.includes(negation + method)) : listedMethods
}

/** Accepts `db1:5432,db2`, `[::1]:5432`, `%2Fvar%2Frun%2Fpostgresql` and `?host=/var/run/postgresql&port=5433`. */
const parseHosts = (authority: string, parameters: UrlParameters): PostgresLocation['hosts'] => {
  const ports = (parameters.text('port') ?? '').split(',')
  const names = (parameters.text('host') ?? authority).split(',')
  return names.map((name, index) =>
    parseHost(name, ports[index] || ports[0] || process.env.PGPORT || STANDARD_PORT, process.env.PGHOST),
  )
}

/** Names the servers in error messages, without user and password. */
export const describeServers = ({ hosts }: Pick<PostgresLocation, 'hosts'>): string =>
  `PostgreSQL at ${formatHosts(hosts)}`
