/** Takes links from other processes of the region, over the sockets on which they also send calls. */
import type { Connection } from '@sojourn/core/internal'
import type { SocketConnection, SocketHandler } from '@sojourn/net'
import type { ProcessSockets } from '../process-sockets.js'
import { byFirstFrame } from '../routing/process-requests.js'
import { headerIn, type RelayHeader } from './relay-header.js'

/** An empty frame from the owner of a shard: it has authenticated the other side. Links send none. */
const AUTHENTICATED = new Uint8Array()

/** Returns the handler for a link that another process passes on. */
type Take = (header: RelayHeader, connection: SocketConnection) => SocketHandler

/** @param maxFrameBytes the limit of frames on links */
export const withRelayedLinks = (sockets: ProcessSockets, maxFrameBytes: number, take: Take): ProcessSockets => ({
  dial: sockets.dial,
  listen: (options, accept) =>
    sockets.listen({ ...options, maxFrameBytes: Math.max(options.maxFrameBytes, maxFrameBytes) }, (connection) =>
      byFirstFrame(accept(connection), (frame) => {
        const header = headerIn(frame)
        return header && take(header, connection)
      }),
    ),
})

/** The owner's end of a link that another process accepted. */
export const relayedConnection = (connection: Connection, { refusal }: RelayHeader): Connection => ({
  send: (frame) => connection.send(frame),
  get bufferedBytes() {
    return connection.bufferedBytes
  },
  close: (why) => connection.close(why),
  authenticated: () => connection.send(AUTHENTICATED),
  refusalOf: () => refusal,
})
