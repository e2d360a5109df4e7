/** Takes links from other processes of the region, over the sockets on which they also send calls. */
import type { Connection } from '@sojourn/core/internal'
import { jsonIn, type SocketConnection, type SocketHandler } from '@sojourn/net'
import type { ProcessSockets } from '../process-sockets.js'
import { byFirstFrame } from '../routing/process-requests.js'

/** No client begins like this. */
const MAGIC = Buffer.from('sojourn-relay ')

export interface RelayHeader {
  /** Shows that the sender is a process of the region. */
  readonly token: string
  readonly shard: number
  /** The reason why the other side must not speak for the region in its greeting. See `refusalOf` of `Connection`. */
  readonly refusal?: string | undefined
}

export const encodeHeader = (header: RelayHeader): Uint8Array =>
  Buffer.concat([MAGIC, Buffer.from(JSON.stringify(header))])

/** Undefined if the frame is no header. */
export const headerIn = (frame: Uint8Array): RelayHeader | undefined => {
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength)
  if (!bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined
  const { token, shard, refusal } = (jsonIn(bytes.toString('utf8', MAGIC.length)) ?? {}) as Partial<RelayHeader>
  const isHeader =
    typeof token === 'string' && Number.isInteger(shard) && ['string', 'undefined'].includes(typeof refusal)
  return isHeader ? { token, shard: shard!, refusal } : undefined
}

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

/** Wraps the connection of a link, without its URL, so that a replica does not check the shard again. */
export const withoutUrl = (connection: Connection, more: Partial<Connection>): Connection => ({
  send: (frame) => connection.send(frame),
  get bufferedBytes() {
    return connection.bufferedBytes
  },
  close: (why) => connection.close(why),
  ...more,
})

/** The owner's end of a link that another process accepted. */
export const relayedConnection = (connection: Connection, { refusal }: RelayHeader): Connection =>
  withoutUrl(connection, { authenticated: () => connection.send(AUTHENTICATED), refusalOf: () => refusal })
