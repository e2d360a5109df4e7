/** The TLS parameters of a location. */
import type { ConnectionOptions } from 'node:tls'
import { checkIdentityOr, readText } from '@sojourn/net'
import { type Address, refuse, type ServerAddress } from './address.js'

/** Files: trusted authorities, and the certificate and key of this client. */
export const TLS_PARAMETERS = ['ca', 'cert', 'key'] as const

/** Reads the files anew for each connection, because certificates are renewed. Undefined without TLS. */
export type TlsFor = (host: string) => ConnectionOptions | undefined

/**
 * @param secure the scheme that turns TLS on
 * @param listed the servers in the location
 * @throws INVALID_OPTION
 */
export const tlsOf = ({ scheme, parameters }: Address, secure: string, listed: readonly ServerAddress[]): TlsFor => {
  const given = TLS_PARAMETERS.filter((name) => parameters.has(name))
  if (scheme !== secure) {
    if (given.length > 0) throw refuse(`${given[0]} is for TLS. Begin the address with ${secure}://`)
    return () => undefined
  }
  const names = listed.map(({ host }) => host)
  return (host) => ({
    ...Object.fromEntries(given.map((name) => [name, readText(parameters.get(name)!, name)])),
    // A cluster may redirect to addresses that its certificate lacks.
    ...(!names.includes(host) && { checkServerIdentity: checkIdentityOr(names) }),
    // A server name must not be an IP address.
    ...(!/^[\d.]+$|:/.test(host) && { servername: host }),
  })
}
