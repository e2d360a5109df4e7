/**
 * A client's main server announces the addresses of the shards' owners. This file decides which of them are safe to
 * dial with the client's token, and which certificate to expect there.
 */
import { isAddress, isThisMachine } from '@sojourn/core/internal'
import type { TlsOptions } from './websocket.js'

const IP_ADDRESS = /^([\d.]+|\[.*\])$/

/**
 * True if the token is as safe at `url` as at the main server: the connection is encrypted if that one is, and it leads
 * to this machine only if that one does.
 */
export const mayDial = (url: string, mainUrl: string): boolean => {
  if (!isAddress(url, /^wss?:$/) || url === mainUrl) return false
  const [owner, main] = [new URL(url), new URL(mainUrl)]
  return (
    (owner.protocol === 'wss:' || main.protocol === 'ws:') &&
    (!isThisMachine(owner.hostname) || isThisMachine(main.hostname))
  )
}

/**
 * Returns the TLS options for an owner, whose certificate must match the host in its address. For an IP address, it
 * must match the main server's name instead, because the servers of a region often share a certificate.
 */
export const tlsOptionsFor = (url: string, mainUrl: string, tls: TlsOptions): TlsOptions => {
  const [owner, main] = [new URL(url).hostname, new URL(mainUrl).hostname]
  return IP_ADDRESS.test(owner) && !IP_ADDRESS.test(main) ? { servername: main, ...tls } : tls
}
