/** The sockets between the processes of a region: Unix sockets for a directory, and WebSockets for a database. */
import { join } from 'node:path'
import type { Dial } from '@sojourn/client'
import type { Clock, ConnectionHandler } from '@sojourn/core/internal'
import type { ListenForSockets } from '@sojourn/gateway'
import {
  dialLocally,
  dialWebSocket,
  interceptClose,
  type LocalListener,
  listenForWebSockets,
  listenLocally,
  type TlsFiles,
} from '@sojourn/net'
import { makePrivateDirectory } from '@sojourn/store'
import { CLIENT_PROTOCOL } from '@sojourn/wire'

/** Every process must be able to dial the address that `listen` reports. Moves also need the `url` of connections. */
export interface ProcessSockets {
  readonly listen: ListenForSockets
  readonly dial: Dial
  /**
   * @internal Returns true if this process, at this address, must be dialed with TLS from the secret. The roster then
   * lists it with `wss://`.
   */
  readonly needsKeyAt?: ((url: string) => boolean) | undefined
}

/** The sockets of a storage location. While a region moves, a process listens once for each location. */
export interface SharedSockets {
  /** True if the locations share a port, and are told apart by the URL's path. */
  readonly hasPaths: boolean
  at(path: string): ProcessSockets
}

/** The counters of a listener that has no unauthenticated connections. */
export const NO_CONNECTIONS = { connections: 0, evicted: 0 }

/** Avoids `URL`, which rejects an all-digit host, as a process's id can be. */
const hostOf = (url: string): string => /^ws:\/\/(\w*)/.exec(url)?.[1] ?? ''

/** @param directory holds the sockets. Its permissions keep other users out */
export const localSockets = (directory: string) => {
  const listeners = new Map<string, LocalListener>()
  const pathOf = (name: string) => join(directory, `${name}.sock`)
  const sockets: ProcessSockets = {
    async listen({ host, maxFrameBytes }, accept) {
      makePrivateDirectory(directory)
      const listener = await listenLocally(pathOf(host), maxFrameBytes, accept)
      listeners.set(host, listener)
      const close = () => listener.close().finally(() => listeners.delete(host))
      return { stop: () => listener.stop(), close, address: { host, port: 0 }, unauthenticated: NO_CONNECTIONS }
    },
    dial: (url, handler, { maxFrameBytes }) => dialLocally(pathOf(hostOf(url)), handler, maxFrameBytes),
  }
  // Lets a member listen again if its socket was deleted.
  const restore = async (member: string) => listeners.get(member)?.restore()
  return { hasPaths: false, at: () => sockets, restore }
}

/** With TLS from the secret, another secret fails in TLS, before the token is checked. Callers get the same error. */
const withTokenRefusal = (handler: ConnectionHandler): ConnectionHandler =>
  interceptClose(handler, (why, code, fault) => {
    if (code === 'LINK_SECRET') handler.closed('TOKEN_REFUSED: the process has another secret')
    else handler.closed(why, code, fault)
  })

/** @param tls the certificates or keys of links. All processes of a region have the same */
export const networkSockets = (clock: Clock, tls: TlsFiles): ProcessSockets => ({
  listen: (options, accept) =>
    listenForWebSockets({ ...options, createServer: tls.createServer, isBackground: true }, accept),
  dial(url, handler, options) {
    const secure = tls.siblingDialOptions(url.startsWith('wss:'))
    const merged = { ...options, ...(secure && { tls: secure }), protocol: CLIENT_PROTOCOL, isBackground: true, clock }
    return dialWebSocket(url.replace(/^wss?:/, secure ? 'wss:' : 'ws:'), withTokenRefusal(handler), merged)
  },
  needsKeyAt: (url) => tls.needsKeyAt(url),
})
