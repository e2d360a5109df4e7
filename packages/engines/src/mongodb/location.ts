/** Parses the URL of a MongoDB database. Most parameters belong to the driver. */
import { hostOf, parseAddress, type ServerAddress } from '../shared/address.js'
import type { DatabaseLogin } from '../shared/login.js'

export interface MongoLocation extends DatabaseLogin {
  /** For the driver. */
  readonly urlFor: (login: DatabaseLogin) => string
  readonly hosts: readonly ServerAddress[]
  /** The servers, without user and password. */
  readonly name: string
  readonly database: string
  readonly prefix: string
}

const STANDARD_PORT = 27_017

/** An app's choices of pool, timeouts, reads and writes. The engine makes its own, which they could contradict. */
const IGNORED =
  /^((min|max)PoolSize|(waitQueue|w)?TimeoutMS|readPreference(Tags)?|maxStalenessSeconds|readConcernLevel|w|j|journal)$/i

/**
 * @example parseLocation('mongodb://app:secret@db1,db2/shop?replicaSet=main&prefix=eu_')
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string): MongoLocation => {
  const address = parseAddress(location, ['mongodb', 'mongodb+srv'], { ignored: IGNORED })
  const { scheme, user, password, authority, path, parameters, prefix } = address
  // Checked here, because the driver would quote the whole URL.
  const hosts = authority.split(',').map((host) => hostOf(host, STANDARD_PORT))
  const servers = authority || 'localhost'
  const query = new URLSearchParams([...parameters].filter(([name]) => name !== 'prefix'))
  const urlFor = ({ user, password }: DatabaseLogin): string => {
    const login = [user ?? '', ...(password === undefined ? [] : [password])].map(encodeURIComponent).join(':')
    return `${scheme}://${login && `${login}@`}${servers}/${encodeURIComponent(path ?? '')}?${query}`
  }
  return { user, password, urlFor, hosts, name: `MongoDB at ${servers}`, database: path ?? 'sojourn', prefix }
}
