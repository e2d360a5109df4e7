/** Gives ids to the writes that this process sends to the owner of a shard, so that the next owner recognises them. */
import { type Call, WRITE_ID, type WriteId, writeIdOf } from '@sojourn/core/internal'

export class OpenWrites {
  readonly #caller: string
  readonly #newId: () => string
  /** The numbers of unanswered writes, the lowest first. */
  readonly #open = new Set<number>()
  #number = 0

  /** @param newId creates the id of a session of the shard */
  constructor(caller: string, newId: () => string) {
    this.#caller = caller
    this.#newId = newId
  }

  /** Returns the call with an id, if it must not be made twice. Then it must be {@link settle}d. */
  begin(call: Call): Call {
    const { name, declaration, options } = call
    if (declaration.repeat !== 'same server' || declaration.about === 'many' || writeIdOf(options)) return call
    const number = ++this.#number
    const [settled = number] = this.#open
    // The answer with a new id may be lost, so the id is chosen here.
    const newId = name !== 'create' && declaration.gives === 'new session' ? this.#newId() : undefined
    const writeId: WriteId = { caller: this.#caller, number, settled, newId, draft: name === 'update' ? {} : undefined }
    const isUnnamed = name === 'create' && options?.id === undefined
    const named = call.with(isUnnamed ? { [WRITE_ID]: writeId, id: this.#newId() } : { [WRITE_ID]: writeId })
    if (named !== call) this.#open.add(number)
    return named
  }

  settle(call: Call): void {
    const writeId = writeIdOf(call.options)
    // A write from before a move has the id that it got there.
    if (writeId?.caller === this.#caller) this.#open.delete(writeId.number)
  }
}

/** The call for another attempt, after one that may have been made. */
export const repeated = (call: Call): Call => {
  const writeId = writeIdOf(call.options)
  return writeId ? call.with({ [WRITE_ID]: { ...writeId, isRepeated: true } }) : call
}
