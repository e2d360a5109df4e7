/**
 * Lets one port take connections with and without TLS. Other machines dial a region or a server with TLS, but its own
 * machine, a proxy that ends TLS and callers of the HTTP API do not. The dialer alone decides, and never falls back, so
 * the network cannot force a plain connection.
 */
import type { Server } from 'node:https'
import type { Socket } from 'node:net'
import { systemClock } from '@sojourn/core/internal'

/** The first byte that a TLS client sends. No HTTP request begins with it. */
const TLS_HANDSHAKE = 0x16

/**
 * @param timeoutMs how long a connection may take to send its first byte
 * @param onPlain called with the remote address of each connection without TLS
 */
export const acceptPlainToo = (server: Server, timeoutMs: number, onPlain: (address: string) => void): Server => {
  const [startTls] = server.listeners('connection') as [(socket: Socket) => void]
  return server.off('connection', startTls).on('connection', (socket: Socket) => {
    const destroy = () => void socket.destroy()
    const timer = systemClock.after(timeoutMs, destroy)
    socket.on('error', destroy).once('close', () => timer.cancel())
    socket.once('readable', () => {
      timer.cancel()
      const first: Buffer | null = socket.read()
      if (first === null) return destroy()
      socket.unshift(first)
      if (first[0] === TLS_HANDSHAKE) return startTls.call(server, socket)
      if (socket.remoteAddress !== undefined) onPlain(socket.remoteAddress)
      // An HTTPS server begins to read HTTP at this event, from any kind of socket.
      server.emit('secureConnection', socket)
    })
  })
}
