/**
 * Switches mechanisms of replication off by removing the sessions from their messages. The emptied messages still arrive
 * and are acknowledged, so the regions believe that they are in sync, and send nothing again.
 */
import { type ConnectionHandler, DEFAULT_LIMITS, type Transport } from '@sojourn/core/internal'
import { decodeMessage, encodeMessage, type Message } from '@sojourn/wire'
import { PartJoiner } from '../../../packages/replica/src/peering/sending/lanes.js'

/** `records` are whole records outside the feed: repairs, and the bases of deltas that have come too early. */
export type Traffic = 'deltas' | 'scans' | 'answers' | 'digests' | 'records'

const { maxFrameBytes } = DEFAULT_LIMITS

export class LinkFilter {
  allowed: readonly Traffic[] = ['deltas', 'scans']
  /** Called with each message that a region has received. */
  readonly listeners: ((message: Message, from: string, to: string) => void)[] = []

  wrap(transport: Transport, region: string): Transport {
    return {
      dial: (url, handler, options) => transport.dial(url, this.#filtering(handler, region), options),
      listen: (at, accept, options) =>
        transport.listen(at, (connection) => this.#filtering(accept(connection), region), options),
    }
  }

  #filtering(handler: ConnectionHandler, region: string): ConnectionHandler {
    const parts = new PartJoiner(maxFrameBytes)
    let peer = ''
    const received = (frame: Uint8Array | undefined): void => {
      const sent = frame && decodeMessage(frame, maxFrameBytes)
      if (sent?.type === 'part') received(parts.add(sent))
      const message = sent && this.#filter(sent)
      if (!message || message.type === 'part') return
      if (message.type === 'greet' || message.type === 'prove') peer = message.region
      handler.received(message === sent ? frame! : encodeMessage(message))
      for (const listener of this.listeners) listener(message, peer, region)
    }
    return {
      received,
      opened: () => handler.opened(),
      drained: () => handler.drained(),
      closed: (...reasons) => handler.closed(...reasons),
    }
  }

  #filter(message: Message): Message | undefined {
    const unless = (traffic: Traffic, emptied?: Message) => (this.allowed.includes(traffic) ? message : emptied)
    switch (message.type) {
      case 'segment':
        return unless(['live', 'prompt'].includes(message.mode) ? 'deltas' : 'scans', { ...message, items: [] })
      case 'ahead':
        return { ...message, items: [] }
      case 'tell':
      case 'copy':
        return unless('answers', { type: 'tell', request: message.request, what: 'same', record: undefined })
      case 'records':
        return unless('records', { ...message, records: [], absent: message.records.map(({ key }) => key) })
      case 'digest':
        return unless('digests')
      default:
        return message
    }
  }
}
