/** Connects the processes of a region: over Unix sockets on one machine, over the network otherwise. */
import { join } from 'node:path'
import type { Dial } from '@sojourn/client'
import type { Clock } from '@sojourn/core/internal'
import type { ListenForSockets } from '@sojourn/gateway'
import {
  dialLocally,
  dialWebSocket,
  type LocalListener,
  listenForWebSockets,
  listenLocally,
  type TlsFiles,
} from '@sojourn/net'
import { makePrivateDirectory } from '@sojourn/store'
import { CLIENT_PROTOCOL } from '@sojourn/wire'

/** The address that a listener reports reaches it from every process of the region. Moves need the `url` of connections. */
export interface ProcessSockets {
  readonly listen: ListenForSockets
  readonly dial: Dial
}

/** The sockets of a place. While a region moves, a process listens once for each place. */
export interface SharedSockets {
  /** True if places share a port, and addresses tell them apart by a path. */
  readonly hasPaths: boolean
  at(path: string): ProcessSockets
}

interface LocalSockets extends SharedSockets {
  /** Lets a member listen again if its socket was deleted. @throws STORE_FAILED */
  readonly restore: (member: string) => Promise<void>
}

/** The figures of a listener that has no unauthenticated connections. */
export const NOBODY = { connections: 0, evicted: 0 }

/** Not by `URL`, which refuses the name of an earlier version's process if it has only digits. */
const hostIn = (url: string): string => /^ws:\/\/(\w*)/.exec(url)?.[1] ?? ''

/** @param directory only processes that may enter it can connect */
export const localSockets = (directory: string): LocalSockets => {
  const listeners = new Map<string, LocalListener>()
  const pathOf = (name: string) => join(directory, `${name}.sock`)
  const sockets: ProcessSockets = {
    async listen({ host, maxFrameBytes }, accept) {
      makePrivateDirectory(directory)
      const listener = await listenLocally(pathOf(host), maxFrameBytes, accept)
      listeners.set(host, listener)
      const close = () => listener.close().finally(() => listeners.delete(host))
      return { stop: listener.stop, close, address: { host, port: 0 }, unauthenticated: NOBODY }
    },
    dial: (url, handler, { maxFrameBytes }) => dialLocally(pathOf(hostIn(url)), handler, maxFrameBytes),
  }
  return { hasPaths: false, at: () => sockets, restore: async (member) => listeners.get(member)?.restore() }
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
