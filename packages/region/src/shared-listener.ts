/**
 * Lets the two memberships of a process share its port while the region moves. The path of a connection says which one
 * it is for, so a call that names a shard never reaches another division of the keys.
 */
import type { ListenForSockets } from '@sojourn/gateway'
import type { SocketConnection, SocketHandler } from '@sojourn/net'
import type { ProcessSockets, SharedSockets } from './process-sockets.js'
import { IGNORED } from './routing/process-requests.js'

type Listener = Awaited<ReturnType<ListenForSockets>>

interface Door {
  readonly accept: Parameters<ListenForSockets>[1]
  readonly connections: Set<SocketConnection>
  isStopped: boolean
}

interface Shared {
  readonly listening: Promise<Listener>
  /** By path. */
  readonly handlers: Map<string, Door>
}

const PATH = /^\/?([^/?]*)/

const accepted = (doors: Shared['handlers'], connection: SocketConnection): SocketHandler => {
  const door = doors.get(PATH.exec(connection.url ?? '')![1]!) ?? onlyDoor(doors, connection)
  if (door === undefined || door.isStopped) {
    connection.close('SHARD_MOVED: the region has moved')
    return IGNORED
  }
  const handler = door.accept(connection)
  door.connections.add(connection)
  return {
    received: (frame) => handler.received(frame),
    receiving: (bytes) => handler.receiving?.(bytes),
    drained: () => handler.drained(),
    closed(...why) {
      door.connections.delete(connection)
      handler.closed(...why)
    },
  }
}

/** For sockets that do not tell the path. */
const onlyDoor = (doors: Shared['handlers'], { url }: SocketConnection): Door | undefined =>
  url === undefined && doors.size === 1 ? [...doors.values()][0] : undefined

export const sharing = (sockets: ProcessSockets): SharedSockets => {
  const listeners = new Map<string, Shared>()
  const listenAt =
    (path: string): ListenForSockets =>
    async (options, accept) => {
      const name = `${options.host} ${options.port}`
      const doors = listeners.get(name)?.handlers ?? new Map<string, Door>()
      const door: Door = { accept, connections: new Set(), isStopped: false }
      doors.set(path, door)
      const listening = listeners.get(name)?.listening ?? sockets.listen(options, (each) => accepted(doors, each))
      listeners.set(name, { listening, handlers: doors })
      const listener = await listening.catch((error: unknown) => {
        listeners.delete(name)
        throw error
      })
      const stop = () => {
        door.isStopped = true
        if (![...doors.values()].every(({ isStopped }) => isStopped)) return
        if (listeners.get(name)?.handlers === doors) listeners.delete(name)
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
          if (doors.get(path) === door) doors.delete(path)
          if (doors.size === 0) await listener.close()
          else for (const connection of door.connections) connection.destroy()
        },
      }
    }
  return { hasPaths: true, at: (path) => ({ listen: listenAt(path), dial: sockets.dial }) }
}
