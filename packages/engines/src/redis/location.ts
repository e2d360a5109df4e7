/** Parses the URL of a Redis or Valkey server, cluster or set of sentinels into the settings of the engine. */
import {
  type Address,
  type DatabaseHost,
  KEY_PREFIX,
  locationError,
  parseAddress,
  parseHost,
} from '../shared/address.js'
import { parseTlsParameters, TLS_PARAMETERS, type TlsOptionsProvider } from '../shared/tls.js'

export interface RedisLocation extends Pick<Address, 'user' | 'password' | 'prefix'> {
  /** A primary and its replicas, some nodes of a cluster, or sentinels. */
  readonly hosts: readonly DatabaseHost[]
  /** Set if the hosts are sentinels: the name under which they know the primary, and their own credentials. */
  readonly sentinel?: Pick<Address, 'user' | 'password'> & { readonly name: string }
  readonly database: number
  readonly tls: TlsOptionsProvider
  /** The number of replicas that must have a write before it is confirmed. */
  readonly wait: number
}

const STANDARD_PORT = 6379
const SENTINEL_PORT = 26379

const SENTINEL_PARAMETERS = ['sentinel', 'sentinelUser', 'sentinelPassword']

/** @throws INVALID_OPTION */
const parseSentinel = ({ parameters }: Address): RedisLocation['sentinel'] => {
  if (!SENTINEL_PARAMETERS.some((name) => parameters.has(name))) return undefined
  const [name, user, password] = SENTINEL_PARAMETERS.map((parameter) => parameters.get(parameter))
  if (!name) throw locationError('give the name under which the sentinels know the primary, as in ?sentinel=mymaster')
  return { name, user, password }
}

/**
 * @example parseLocation('rediss://app:secret@cache1,cache2:6380/2?wait=1')
 * @param hasPassword true if the engine's `password` option is set
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string, hasPassword = false): RedisLocation => {
  const address = parseAddress(location.replace(/^valkey/i, 'redis'), ['redis', 'rediss'], {
    known: ['prefix', 'wait', ...TLS_PARAMETERS, ...SENTINEL_PARAMETERS],
    ignored: /^family$/,
    prefixRule: KEY_PREFIX,
  })
  const { user, password, prefix, authority, path: database = '0' } = address
  const wait = address.parameters.get('wait') ?? '0'
  if (!/^\d{1,5}$/.test(database))
    throw locationError('the database of Redis is a number, as in redis://host/0. For a name, use ?prefix=')
  if (!/^\d$/.test(wait)) throw locationError('wait must be a number of replicas from 0 to 9')
  const sentinel = parseSentinel(address)
  const hosts = authority.split(',').map((host) => parseHost(host, sentinel ? SENTINEL_PORT : STANDARD_PORT))
  return {
    // As in redis-cli, credentials without a colon are a password, not a user name.
    ...(password === undefined && !hasPassword ? { user: undefined, password: user } : { user, password }),
    prefix,
    hosts,
    ...(sentinel && { sentinel }),
    database: Number(database),
    tls: parseTlsParameters(address, 'rediss', hosts),
    wait: Number(wait),
  }
}
