/** Parses the URL of a MongoDB database. All parameters but `prefix` belong to the driver. */
import { type Host, hostOf, parseAddress } from '../shared/address.js'

export interface MongoLocation {
  /** For the driver. */
  readonly url: string
  readonly hosts: readonly Host[]
  /** The servers, without user and password. */
  readonly name: string
  readonly database: string
  readonly prefix: string
}

const STANDARD_PORT = 27_017

/**
 * @example parseLocation('mongodb://app:secret@db1,db2/shop?replicaSet=main&prefix=eu_')
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string): MongoLocation => {
  const { scheme, user, password, authority, path, parameters, prefix } = parseAddress(location, [
    'mongodb',
    'mongodb+srv',
  ])
  // Checked here, because the driver would quote the whole URL.
  const hosts = authority.split(',').map((host) => hostOf(host, STANDARD_PORT))
  const servers = authority || 'localhost'
  const login = [user ?? '', ...(password === undefined ? [] : [password])].map(encodeURIComponent).join(':')
  const query = new URLSearchParams([...parameters].filter(([name]) => name !== 'prefix'))
  const url = `${scheme}://${login && `${login}@`}${servers}/${encodeURIComponent(path ?? '')}?${query}`
  return { url, hosts, name: `MongoDB at ${servers}`, database: path ?? 'sojourn', prefix }
}
