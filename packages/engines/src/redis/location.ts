/** Parses the URL of a Redis or Valkey server or cluster into the settings of the engine. */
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
  /** A primary and its replicas, or some nodes of a cluster. */
  readonly hosts: readonly DatabaseHost[]
  readonly database: number
  readonly tls: TlsOptionsProvider
  /** The number of replicas that must have a write before it is confirmed. */
  readonly wait: number
}

const STANDARD_PORT = 6379

/**
 * @example parseLocation('rediss://app:secret@cache1,cache2:6380/2?wait=1')
 * @param hasPassword true if the engine's `password` option is set
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string, hasPassword = false): RedisLocation => {
  const address = parseAddress(location.replace(/^valkey/i, 'redis'), ['redis', 'rediss'], {
    known: ['prefix', 'wait', ...TLS_PARAMETERS],
    ignored: /^family$/,
    prefixRule: KEY_PREFIX,
  })
  const { user, password, prefix, authority, path: database = '0' } = address
  const wait = address.parameters.get('wait') ?? '0'
  if (!/^\d{1,5}$/.test(database))
    throw locationError('the database of Redis is a number, as in redis://host/0. For a name, use ?prefix=')
  if (!/^\d$/.test(wait)) throw locationError('wait must be a number of replicas from 0 to 9')
  const hosts = authority.split(',').map((host) => parseHost(host, STANDARD_PORT))
  return {
    // As in redis-cli, credentials without a colon are a password, not a user name.
    ...(password === undefined && !hasPassword ? { user: undefined, password: user } : { user, password }),
    prefix,
    hosts,
    database: Number(database),
    tls: parseTlsParameters(address, 'rediss', hosts),
    wait: Number(wait),
  }
}
