/** The Memcached codec of a connection. The first byte decides between the text and the binary protocol. */
import type { SojournError } from '@sojourn/core/internal'
import type { Caller, Dialogue, Request } from '../dialogue.js'
import type { Input } from '../input.js'
import type { ByteString } from '../keyspace/values.js'
import { BinaryDialogue, REQUEST_MAGIC } from './binary-dialogue.js'
import { TextDialogue } from './text-dialogue.js'

/**
 * Speaks Memcached's text, meta and binary protocols.
 * @example new ProtocolListener({ name: 'memcached', dialogue: MemcachedDialogue, keyspace, tokens })
 */
export class MemcachedDialogue implements Dialogue {
  readonly #caller: Caller
  #delegate: Dialogue
  #isDetected = false

  constructor(caller: Caller) {
    this.#caller = caller
    this.#delegate = new TextDialogue(caller)
  }

  get isPartial(): boolean {
    return this.#delegate.isPartial
  }

  get heldBytes(): number {
    return this.#delegate.heldBytes
  }

  formatError(error: SojournError | undefined): ByteString {
    return this.#delegate.formatError(error)
  }

  next(input: Input): Request | undefined {
    if (!this.#isDetected && input.firstByte === REQUEST_MAGIC) this.#delegate = new BinaryDialogue(this.#caller)
    this.#isDetected ||= input.length > 0
    return this.#delegate.next(input)
  }
}
