/**
 * The Memcached protocol of a listener. It detects text or binary from a connection's first byte, and delegates to it.
 */
import type { SojournError } from '@sojourn/core/internal'
import type { Caller, Dialogue, Request } from '../dialogue.js'
import type { Input } from '../input.js'
import type { Bytes } from '../keyspace/values.js'
import { BinaryDialogue, REQUEST_MAGIC } from './binary-dialogue.js'
import { TextDialogue } from './text-dialogue.js'

/**
 * Speaks Memcached's text, meta and binary protocols.
 * @example new ProtocolListener({ name: 'memcached', dialogue: MemcachedDialogue, keyspace, tokens })
 */
export class MemcachedDialogue implements Dialogue {
  readonly #caller: Caller
  #delegate: Dialogue
  #isChosen = false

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

  formatError(error: SojournError | undefined): Bytes {
    return this.#delegate.formatError(error)
  }

  next(input: Input): Request | undefined {
    if (!this.#isChosen && input.firstByte === REQUEST_MAGIC) this.#delegate = new BinaryDialogue(this.#caller)
    this.#isChosen ||= input.length > 0
    return this.#delegate.next(input)
  }
}
