/** Connects the processes of a region: over Unix sockets on one machine, over the network otherwise. */
import { join } from 'node:path'
import type { Dial } from '@sojourn/client'
import type { Clock } from '@sojourn/core/internal'
import type { ListenForSockets } from '@sojourn/gateway'
import { dialLocally, dialWebSocket, listenForWebSockets, listenLocally, type TlsFiles } from '@sojourn/net'
import { makePrivateDirectory } from '@sojourn/store'
import { CLIENT_PROTOCOL } from '@sojourn/wire'

/** The address that a listener reports reaches it from every process of the region. */
export interface ProcessSockets {
  readonly listen: ListenForSockets
  readonly dial: Dial
}

const NOBODY = { connections: 0, evicted: 0 }

/** @param directory only processes that may enter it can connect */
export const localSockets = (directory: string): ProcessSockets => {
  const pathOf = (name: string) => join(directory, `${name}.sock`)
  return {
    async listen({ host, maxFrameBytes }, accept) {
      makePrivateDirectory(directory)
      const listener = await listenLocally(pathOf(host), maxFrameBytes, accept)
      return { ...listener, address: { host, port: 0 }, unauthenticated: NOBODY }
    },
    dial: (url, handler, { maxFrameBytes }) => dialLocally(pathOf(new URL(url).hostname), handler, maxFrameBytes),
  }
}

/** @param tls the certificates of links. All processes of a region have the same one */
export const networkSockets = (clock: Clock, tls?: TlsFiles): ProcessSockets => ({
  listen: (options, accept) =>
    listenForWebSockets({ ...options, createServer: tls?.createServer, isBackground: true }, accept),
  dial(url, handler, options) {
    const secure = tls?.forTwins
    const given = { ...options, ...(secure && { tls: secure }), protocol: CLIENT_PROTOCOL, isBackground: true, clock }
    return dialWebSocket(secure ? url.replace(/^ws:/, 'wss:') : url, handler, given)
  },
})
