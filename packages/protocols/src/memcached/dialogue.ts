/** Chooses between Memcached's text and binary protocols, by the first byte of a connection. */
import type { SojournError } from '@sojourn/core/internal'
import type { Caller, Dialogue, Request } from '../dialogue.js'
import type { Input } from '../input.js'
import type { Bytes } from '../keyspace/values.js'
import { BinaryDialogue, REQUEST_MAGIC } from './binary-dialogue.js'
import { TextDialogue } from './text-dialogue.js'

/**
 * The text, meta and binary protocols.
 * @example new ProtocolListener({ name: 'memcached', dialogue: MemcachedDialogue, keyspace, tokens })
 */
export class MemcachedDialogue implements Dialogue {
  readonly #caller: Caller
  #spoken: Dialogue
  #isChosen = false

  constructor(caller: Caller) {
    this.#caller = caller
    this.#spoken = new TextDialogue(caller)
  }

  get isPartial(): boolean {
    return this.#spoken.isPartial
  }

  get heldBytes(): number {
    return this.#spoken.heldBytes
  }

  printError(error: SojournError | undefined): Bytes {
    return this.#spoken.printError(error)
  }

  next(input: Input): Request | undefined {
    if (!this.#isChosen && input.first === REQUEST_MAGIC) this.#spoken = new BinaryDialogue(this.#caller)
    this.#isChosen ||= input.length > 0
    return this.#spoken.next(input)
  }
}
