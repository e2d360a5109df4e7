/**
 * Checks the write ids that a client sends, and confines them to its token. A shard trusts every id that reaches it, so
 * a client that named another caller could otherwise make the shard skip that caller's writes as duplicates.
 */
import { hash } from 'node:crypto'
import { CALLER_BYTES, SojournError } from '@sojourn/core/internal'
import { type ClientRequest, takesClientWriteId, wireOptionsIn } from '@sojourn/wire'

/** The journal has six bytes for the number of a write. */
const MAX_NUMBER = 2 ** 48 - 1

export class ClientWriteIds {
  readonly #token: string
  /**
   * The caller id that the client last sent, and the hash under which shards store it. One pair is enough, because a
   * client keeps its id.
   */
  #namedCaller = ''
  #storedCaller = ''

  constructor(token: string) {
    this.#token = token
  }

  /**
   * Replaces the caller in a request's write id with a hash of that caller and the token. Every server computes the
   * same hash, so a retry is recognized anywhere.
   * @throws FRAME_INVALID
   */
  confine(request: ClientRequest): void {
    const { writeId, id } = wireOptionsIn(request)
    if (writeId === undefined) return
    const { caller, number, settled, newId = id } = writeId
    if (!takesClientWriteId(request) || number > MAX_NUMBER || settled > number || newId !== id)
      throw new SojournError('FRAME_INVALID', `${request.type}: the write id is not valid for this call`)
    if (caller !== this.#namedCaller) {
      this.#namedCaller = caller
      this.#storedCaller = hash('sha256', `${caller} ${this.#token}`).slice(0, 2 * CALLER_BYTES)
    }
    ;(writeId as { caller: string }).caller = this.#storedCaller
  }
}
