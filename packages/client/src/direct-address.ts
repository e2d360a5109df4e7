/** Decides which addresses of other servers a client dials, and which certificates it accepts there. */
import { isAddress, isThisMachine } from '@sojourn/core/internal'
import type { TlsOptions } from './websocket.js'

const IP_ADDRESS = /^([\d.]+|\[.*\])$/

/**
 * True if the token is as safe at the address as at that of the server that named it: encrypted if the other one is,
 * and not at another program of this machine.
 */
export const mayDial = (url: string, toldBy: string): boolean => {
  if (!isAddress(url, /^wss?:$/) || url === toldBy) return false
  const [told, known] = [new URL(url), new URL(toldBy)]
  return (
    (told.protocol === 'wss:' || known.protocol === 'ws:') &&
    (!isThisMachine(told.hostname) || isThisMachine(known.hostname))
  )
}

/**
 * The certificate of a server must be for the host in its address. If that is an IP address, it must be for the name by
 * which the client knows the server that told it, because the servers of a region often share a certificate.
 */
export const tlsFor = (url: string, toldBy: string, tls: TlsOptions): TlsOptions => {
  const [told, known] = [new URL(url).hostname, new URL(toldBy).hostname]
  return IP_ADDRESS.test(told) && !IP_ADDRESS.test(known) ? { servername: known, ...tls } : tls
}
