/** Gives ids to the writes that this process sends to the owner of a shard, so that the next owner recognises them. */
import {
  type Call,
  newSessionId,
  type Random,
  SojournError,
  sessionKey,
  WRITE_ID,
  type WriteId,
  writeIdOf,
} from '@sojourn/core/internal'
import { shardOf } from '@sojourn/wire'

/** Draws random ids until one hashes to the given shard. */
export const idOfShard = (shard: number, shards: number, random: Random): string => {
  for (;;) {
    const id = newSessionId(random)
    if (shards === 1 || shardOf(sessionKey(id), shards) === shard) return id
  }
}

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

/**
 * Adapts a call to a region that was split meanwhile: the id that was chosen for a login must stay in the login's shard.
 * @throws CONNECTION_LOST if the login may have been applied with an id that now belongs to another shard
 */
export const forSuccessor = (call: Call, shards: number, random: Random): Call => {
  const writeId = writeIdOf(call.options)
  if (writeId?.newId === undefined || call.key === undefined) return call
  const shard = shardOf(call.key, shards)
  if (shardOf(sessionKey(writeId.newId), shards) === shard) return call
  if (!writeId.isRepeated) return call.with({ [WRITE_ID]: { ...writeId, newId: idOfShard(shard, shards, random) } })
  throw new SojournError('CONNECTION_LOST', 'the answer was lost while the region was split', { mayHaveApplied: true })
}
