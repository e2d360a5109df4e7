/** Parses the URL of a PostgreSQL database. */
import { type Host, hostOf, hostsText, parseAddress, refuse } from '../shared/address.js'

export interface PostgresLocation {
  /** The servers, in the order in which they are tried. */
  readonly hosts: readonly Host[]
  /** Undefined values come from the environment, as for psql: PGUSER, PGPASSWORD, PGDATABASE. */
  readonly user: string | undefined
  readonly password: string | undefined
  readonly database: string | undefined
  readonly sslmode: SslMode | undefined
  /** A file with the certificates of trusted authorities. */
  readonly sslrootcert: string | undefined
  /** The schema of the tables. Undefined for the first one of the search path. */
  readonly schema: string | undefined
  /** The beginning of all table names. */
  readonly prefix: string
  readonly applicationName: string
  /** Undefined for the engine's option. */
  readonly connections: number | undefined
}

const SSL_MODES = ['disable', 'require', 'verify-ca', 'verify-full'] as const
export type SslMode = (typeof SSL_MODES)[number]

const STANDARD_PORT = 5432
const PARAMETERS = [
  'sslmode',
  'sslrootcert',
  'schema',
  'prefix',
  'application_name',
  'host',
  'port',
  'connections',
] as const
/** PostgreSQL cuts longer names. Bytes. */
const MAX_NAME_BYTES = 63

/**
 * @example parseLocation('postgres://app:secret@db1,db2:5433/shop?sslmode=verify-full')
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string): PostgresLocation => {
  const { authority, user, password, path, parameters, prefix } = parseAddress(
    location,
    ['postgres', 'postgresql'],
    PARAMETERS,
  )
  const schema = parameters.get('schema')
  if (schema !== undefined && (schema === '' || Buffer.byteLength(schema) > MAX_NAME_BYTES))
    throw refuse(`schema must have 1 to ${MAX_NAME_BYTES} bytes`)
  const sslmode = parameters.get('sslmode')
  if (sslmode !== undefined && !isSslMode(sslmode)) throw refuse(`sslmode must be one of ${SSL_MODES.join(', ')}`)
  const connections = parameters.get('connections')
  if (connections !== undefined && !/^[123]$/.test(connections)) throw refuse('connections must be 1, 2 or 3')
  return {
    connections: connections === undefined ? undefined : Number(connections),
    hosts: hostsOf(authority, parameters),
    user,
    password,
    database: path,
    sslmode,
    sslrootcert: parameters.get('sslrootcert'),
    schema,
    prefix,
    applicationName: parameters.get('application_name') ?? 'sojourn',
  }
}

const isSslMode = (mode: string): mode is SslMode => (SSL_MODES as readonly string[]).includes(mode)

/** `db1:5432,db2`, `[::1]:5432`, `%2Fvar%2Frun%2Fpostgresql`, or `?host=/var/run/postgresql&port=5433`. */
const hostsOf = (authority: string, parameters: ReadonlyMap<string, string>): PostgresLocation['hosts'] => {
  const ports = (parameters.get('port') ?? '').split(',')
  const names = parameters.get('host')?.split(',') ?? authority.split(',')
  return names.map((name, at) =>
    hostOf(name, ports[at] || ports[0] || process.env.PGPORT || STANDARD_PORT, process.env.PGHOST),
  )
}

/** The servers, without user and password. */
export const nameOf = ({ hosts }: PostgresLocation): string => `PostgreSQL at ${hostsText(hosts)}`
