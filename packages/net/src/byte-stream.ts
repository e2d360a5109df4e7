/** Opens plain TCP or TLS connections, for databases whose protocol Sojourn implements without a driver. */
import { connect, type Socket } from 'node:net'
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls'

/**
 * Dials a server. The socket accepts writes at once, and does not keep the process alive.
 * @example const socket = dialStream({ host: 'db.example.net', port: 10800 }, { ca })
 */
export const dialStream = (
  address: { readonly host: string; readonly port: number },
  tls?: ConnectionOptions,
): Socket => (tls ? connectSecurely({ ...address, ...tls }) : connect(address)).setNoDelay().setKeepAlive(true).unref()
