/**
 * Lets a process serve the old and the new location on one port while its region moves. The URL's path says which
 * location a connection is for, so a call that names a shard never reaches a location with other shard numbers.
 */
import type { ListenForSockets } from '@sojourn/gateway'
import { interceptClose, type SocketConnection, type SocketHandler } from '@sojourn/net'
import type { ProcessSockets, SharedSockets } from './process-sockets.js'
import { refuse } from './shards/process-requests.js'

type Listener = Awaited<ReturnType<ListenForSockets>>

interface Endpoint {
  readonly accept: Parameters<ListenForSockets>[1]
  readonly connections: Set<SocketConnection>
  isStopped: boolean
}

interface SharedListener {
  readonly listening: Promise<Listener>
  /** The endpoint of each URL path. */
  readonly endpoints: Map<string, Endpoint>
}

const URL_PATH = /^\/?([^/?]*)/

const routeConnection = (endpoints: SharedListener['endpoints'], connection: SocketConnection): SocketHandler => {
  // Sockets that do not report the URL are served as long as there is only one endpoint.
  const [onlyEndpoint] = connection.url === undefined && endpoints.size === 1 ? endpoints.values() : []
  const endpoint = onlyEndpoint ?? endpoints.get(URL_PATH.exec(connection.url ?? '')![1]!)
  if (endpoint === undefined || endpoint.isStopped) return refuse(connection, 'SHARD_MOVED: the region has moved')
  const handler = endpoint.accept(connection)
  endpoint.connections.add(connection)
  return interceptClose(handler, (...reason) => {
    endpoint.connections.delete(connection)
    handler.closed(...reason)
  })
}

/** Wraps sockets so that calls of `listen` for one host and port share a listener, which closes with its last user. */
export const shareListeners = (sockets: ProcessSockets): SharedSockets => {
  const listeners = new Map<string, SharedListener>()
  const listenAt =
    (path: string): ListenForSockets =>
    async (options, accept) => {
      const address = `${options.host} ${options.port}`
      const endpoints = listeners.get(address)?.endpoints ?? new Map<string, Endpoint>()
      const endpoint: Endpoint = { accept, connections: new Set(), isStopped: false }
      endpoints.set(path, endpoint)
      const listening =
        listeners.get(address)?.listening ?? sockets.listen(options, (socket) => routeConnection(endpoints, socket))
      listeners.set(address, { listening, endpoints })
      const listener = await listening.catch((error: unknown) => {
        listeners.delete(address)
        throw error
      })
      const stop = () => {
        endpoint.isStopped = true
        if (![...endpoints.values()].every(({ isStopped }) => isStopped)) return
        if (listeners.get(address)?.endpoints === endpoints) listeners.delete(address)
        listener.stop()
      }
      return {
        address: listener.address,
        get unauthenticated() {
          return listener.unauthenticated
        },
        stop,
        async close() {
          stop()
          if (endpoints.get(path) === endpoint) endpoints.delete(path)
          if (endpoints.size === 0) await listener.close()
          else for (const connection of endpoint.connections) connection.destroy()
        },
      }
    }
  return {
    hasPaths: true,
    at: (path) => ({ listen: listenAt(path), dial: sockets.dial, needsKeyAt: sockets.needsKeyAt }),
  }
}
