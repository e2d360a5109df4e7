/** Opens plain TCP or TLS connections to databases. */
import { connect, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls'
import { sharedLookup } from './name-lookup.js'

/**
 * Dials a server. The socket accepts writes at once, and does not keep the process alive.
 * @example const socket = dialStream({ host: 'db.example.net', port: 10800 }, { ca })
 */
export const dialStream = (
  address: { readonly host: string; readonly port: number },
  tls?: ConnectionOptions,
): Socket => {
  const options = { ...address, lookup: sharedLookup }
  return (tls ? connectSecurely({ ...options, ...tls }) : connect(options)).setNoDelay().setKeepAlive(true).unref()
}
