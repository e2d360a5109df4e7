/** Parses an `ignite://` or `ignites://` URL into the settings of the Ignite engine. */
import { type Address, type DatabaseHost, KEY_PREFIX, parseAddress, parseHost } from '../shared/address.js'
import { parseTlsParameters, TLS_PARAMETERS, type TlsOptionsProvider } from '../shared/tls.js'

export interface IgniteLocation extends Pick<Address, 'user' | 'password' | 'prefix'> {
  /** Nodes of the cluster, in the order in which they are tried. */
  readonly hosts: readonly DatabaseHost[]
  readonly cache: string
  readonly tls: TlsOptionsProvider
}

const STANDARD_PORT = 10_800

/**
 * @example parseLocation('ignite://app:secret@grid1,grid2:10801/sessions')
 * @throws INVALID_OPTION, without the password
 */
export const parseLocation = (location: string): IgniteLocation => {
  const address = parseAddress(location, ['ignite', 'ignites'], {
    known: ['prefix', ...TLS_PARAMETERS],
    prefixRule: KEY_PREFIX,
  })
  const { user, password, prefix, authority, path: cache = 'sojourn' } = address
  const hosts = authority.split(',').map((host) => parseHost(host, STANDARD_PORT))
  return { user, password, prefix, hosts, cache, tls: parseTlsParameters(address, 'ignites', hosts) }
}
