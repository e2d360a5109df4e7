/**
 * Decides which calls of one HTTP request may overtake the waiting calls of other requests.
 *
 * Calls over HTTP have no sender, so they keep the order of their arrival. There are two exceptions, without which
 * updates with a function would time out in a busy session:
 * - A `get` of the `fetch` client. Reads that wait for the same prior read return together. The updates that follow
 *   them then start from the same data, and all but one must run again.
 * - The write of an update that has read from a quorum. Behind newer changes, it would find its data changed each time.
 *
 * These calls get the request as their sender. The calls of one request on a session still keep their order.
 */
import { type Call, isAboveLocal } from '@sojourn/core/internal'
import type { ConnectionHost } from './connection-host.js'

const isWriteAfterRead = ({ context }: Call): boolean =>
  context.unlessAfter !== undefined && context.readAt !== undefined && context.uses === undefined

export class ExchangeOrder {
  readonly #host: ConnectionHost
  #sender: string | undefined
  /** The sessions on which this request has made a call without a sender. Its later calls must not overtake that one. */
  readonly #orderedKeys = new Set<string | undefined>()

  constructor(host: ConnectionHost) {
    this.#host = host
  }

  /** Returns the sender of the request's next call, or undefined if that call must not overtake any other. */
  senderOf(call: Call, isFromClient: boolean): string | undefined {
    if (!isAboveLocal(this.#host.levels.read)) return undefined
    const mayOvertake = isWriteAfterRead(call) || (isFromClient && call.name === 'get')
    if (!mayOvertake) this.#orderedKeys.add(call.key)
    if (this.#orderedKeys.has(call.key)) return undefined
    this.#sender ??= this.#host.randomId()
    return this.#sender
  }
}
