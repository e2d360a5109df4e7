/**
 * Lets one port take connections with and without TLS. Other machines dial a region with TLS, but its own machine and a
 * proxy that ends TLS do not. The dialer alone decides, and never falls back, so the network cannot force a plain link.
 */
import type { Server } from 'node:https'
import type { Socket } from 'node:net'
import { systemClock } from '@sojourn/core/internal'

/** The first byte that a TLS client sends. No HTTP request begins with it. */
const TLS_HANDSHAKE = 0x16

/** @param timeoutMs how long a connection may take to send its first byte */
export const acceptPlainToo = (server: Server, timeoutMs: number): Server => {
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
      if (first[0] === TLS_HANDSHAKE) startTls.call(server, socket)
      // An HTTPS server begins to read HTTP at this event, from any kind of socket.
      else server.emit('secureConnection', socket)
    })
  })
}
