/** Receives a link from another region when another process of this region relays it (see `incoming-link.ts`). */
import type { Connection } from '@sojourn/core/internal'
import { tryParseJson } from '@sojourn/net'

/** Tells a relay header from the first frame of a client. */
const MAGIC = Buffer.from('sojourn-relay ')

export interface RelayHeader {
  /** Proves that the sender is a process of the region. */
  readonly token: string
  readonly shard: number
  /** Set if the relaying process has a reason to refuse the link, such as a certificate of another region. */
  readonly refusal?: string | undefined
}

export const encodeHeader = (header: RelayHeader): Uint8Array =>
  Buffer.concat([MAGIC, Buffer.from(JSON.stringify(header))])

/** Returns undefined if the frame is no relay header. */
export const decodeHeader = (frame: Uint8Array): RelayHeader | undefined => {
  const bytes = Buffer.from(frame.buffer, frame.byteOffset, frame.byteLength)
  if (!bytes.subarray(0, MAGIC.length).equals(MAGIC)) return undefined
  const { token, shard, refusal } = (tryParseJson(bytes.toString('utf8', MAGIC.length)) ?? {}) as Partial<RelayHeader>
  const isHeader =
    typeof token === 'string' && Number.isInteger(shard) && ['string', 'undefined'].includes(typeof refusal)
  return isHeader ? { token, shard: shard!, refusal } : undefined
}

/** The owner sends this empty frame when it has authenticated the other region. Links send no empty frames. */
export const AUTHENTICATED = new Uint8Array()

/** Wraps the connection of a link, without its URL, so that a replica does not check the shard again. */
export const withoutUrl = (connection: Connection, overrides: Partial<Connection>): Connection => ({
  send: (frame) => connection.send(frame),
  get bufferedBytes() {
    return connection.bufferedBytes
  },
  close: (reason) => connection.close(reason),
  ...overrides,
})
