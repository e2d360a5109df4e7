/** Translates the TLS parameters of a Redis or Ignite URL into Node.js TLS options. */
import type { ConnectionOptions } from 'node:tls'
import { checkIdentityOr, readText } from '@sojourn/net'
import { type Address, type DatabaseHost, locationError } from './address.js'

/** Paths of files: the trusted authorities, and this client's certificate and key. */
export const TLS_PARAMETERS = ['ca', 'cert', 'key'] as const

/**
 * Returns the options for a host, or undefined without TLS. It rereads the files, because certificates are renewed.
 * @param host undefined if the driver finds the host
 */
export type TlsOptionsProvider = (host?: string) => ConnectionOptions | undefined

/** @throws INVALID_OPTION if the URL has TLS parameters, but not the scheme `tlsScheme` that turns TLS on */
export const parseTlsParameters = (
  { scheme, parameters }: Address,
  tlsScheme: string,
  listedHosts: readonly DatabaseHost[],
): TlsOptionsProvider => {
  const presentParameters = TLS_PARAMETERS.filter((name) => parameters.has(name))
  if (scheme !== tlsScheme) {
    if (presentParameters.length > 0)
      throw locationError(`${presentParameters[0]} is for TLS. Begin the address with ${tlsScheme}://`)
    return () => undefined
  }
  const listedNames = listedHosts.map(({ host }) => host)
  return (host = '') => ({
    ...Object.fromEntries(presentParameters.map((name) => [name, readText(parameters.get(name)!, name)])),
    // A cluster may redirect to addresses that are not in its certificate, so also accept the listed names.
    ...(!listedNames.includes(host) && { checkServerIdentity: checkIdentityOr(listedNames) }),
    // The SNI server name must not be an IP address.
    ...(!/^[\d.]*$|:/.test(host) && { servername: host }),
  })
}
