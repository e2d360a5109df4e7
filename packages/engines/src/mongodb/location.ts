/** Parses a MongoDB URL into the settings of the engine. Most URL parameters are passed on to the driver. */
import { type DatabaseHost, parseAddress, parseHost } from '../shared/address.js'
import type { DatabaseLogin } from '../shared/login.js'

export interface MongoLocation extends DatabaseLogin {
  /** Builds the URL for the driver, with the current credentials. */
  readonly urlFor: (login: DatabaseLogin) => string
  readonly hosts: readonly DatabaseHost[]
  /** Names the servers in error messages, without user and password. */
  readonly name: string
  readonly database: string
  readonly prefix: string
}

const STANDARD_PORT = 27_017

/** An app's pool, timeout, read and write settings. They are dropped, because they could override the engine's own. */
const IGNORED =
  /^((min|max)PoolSize|(waitQueue|w)?TimeoutMS|readPreference(Tags)?|maxStalenessSeconds|readConcernLevel|w|j|journal)$/i

/**
 * @example parseLocation('mongodb://app:secret@db1,db2/shop?replicaSet=main&prefix=eu_')
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string): MongoLocation => {
  const address = parseAddress(location, ['mongodb', 'mongodb+srv'], { ignored: IGNORED })
  const { scheme, user, password, authority, path, parameters, prefix } = address
  // Hosts are validated here, because the driver's error would quote the whole URL with its password.
  const hosts = authority.split(',').map((host) => parseHost(host, STANDARD_PORT))
  const servers = authority || 'localhost'
  const query = new URLSearchParams([...parameters].filter(([name]) => name !== 'prefix'))
  const urlFor = ({ user, password }: DatabaseLogin): string => {
    const login = [user ?? '', ...(password === undefined ? [] : [password])].map(encodeURIComponent).join(':')
    return `${scheme}://${login && `${login}@`}${servers}/${encodeURIComponent(path ?? '')}?${query}`
  }
  return { user, password, urlFor, hosts, name: `MongoDB at ${servers}`, database: path ?? 'sojourn', prefix }
}
