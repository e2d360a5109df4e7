/** Starts a server on a host and port, and turns a failure into an error that says what the operator should change. */
import { type AddressInfo, Server } from 'node:net'
import { SojournError } from '@sojourn/core/internal'

/** Advice for the operator, by the system's error code. */
const ADVICE: { readonly [code: string]: string } = {
  EADDRINUSE: 'another process or listener uses the port. Choose another port, or 0 for any free one',
  EADDRNOTAVAIL: 'this machine has no such address. Give one of its own, such as 127.0.0.1, or 0.0.0.0 or :: for all',
  EACCES: 'this process may not use the port. Choose one above 1023, or 0 for any free one',
  ENOTFOUND: 'the name has no address. Give an IP address of this machine',
  EAI_AGAIN: 'the lookup of the name failed. Give an IP address of this machine',
  EAFNOSUPPORT: 'this machine does not support that address family (IPv4 or IPv6). Give an address of the other one',
}
const GENERAL_ADVICE = 'choose another address, or port 0 for any free one'

export interface ListeningAddress {
  /** The listener's name in the settings, with which the message begins. */
  readonly name: string
  /** The option that the error names. */
  readonly option: string
  /** Empty for all addresses of the machine. */
  readonly host: string
  readonly port: number
}

/**
 * Builds the error for an address on which the process cannot listen, with advice.
 * @example server.once('error', (cause) => reject(listenError({ name: 'admin', option: 'admin.port', host, port }, cause)))
 */
export const listenError = (
  { name, option, host, port }: ListeningAddress,
  cause: NodeJS.ErrnoException,
): SojournError => {
  const address = host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
  const advice = ADVICE[cause.code ?? ''] ?? GENERAL_ADVICE
  return new SojournError(
    'INVALID_OPTION',
    `${name}: cannot listen on ${address} (${cause.code ?? cause.message}): ${advice}`,
    { option, cause },
  )
}

/**
 * Starts to listen, and returns the actual address: for port 0, with the port that the system chose.
 * @example const { port } = await listenOn(server, { name: 'admin', option: 'admin.port', host: '127.0.0.1', port: 0 })
 * @throws INVALID_OPTION if the process cannot listen there
 */
export const listenOn = async (
  server: Server,
  target: ListeningAddress,
): Promise<{ readonly host: string; readonly port: number }> => {
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => reject(listenError(target, cause)))
    // Otherwise, workers of node:cluster would share the port, and a connection could reach any of them.
    const options = { port: target.port, host: target.host, exclusive: true }
    // Phusion Passenger replaces `listen` of HTTP servers, and would take the first one that calls it for the app.
    // Elsewhere, the server's own method is needed, because Bun's HTTP server is no `net.Server`.
    if ('PhusionPassenger' in globalThis) Server.prototype.listen.call(server, options, resolve)
    else server.listen(options, resolve)
  })
  const { address, port } = server.address() as AddressInfo
  return { host: address, port }
}
