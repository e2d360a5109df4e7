/**
 * Makes it safe to repeat a write whose answer was lost (ADR 41).
 *
 * If a shard's owner dies, the caller cannot know whether its write was applied, and the data cannot tell: two
 * increments look alike. So each write that is sent to another process gets a *write id*, which the owner stores with
 * the commit. The next owner recognizes a retry by that id, and does not apply it again.
 */
import {
  type Call,
  newSessionId,
  type Random,
  SojournError,
  sessionKey,
  WriteNumbers,
  withNewSecret,
} from '@sojourn/core/internal'
import { shardOf } from '@sojourn/wire'

/**
 * Returns a new session id that belongs to the given shard. It draws random ids until one hashes to that shard.
 * @param otherId an id whose secret the new one takes over
 */
export const idOfShard = (shard: number, shardCount: number, random: Random, otherId?: string): string => {
  for (;;) {
    const id = newSessionId(random)
    if (shardCount === 1 || shardOf(sessionKey(id), shardCount) === shard)
      return otherId ? withNewSecret(id, random, otherId) : id
  }
}

/** Gives ids to the writes that this process sends to one shard. A client's write keeps the id that it came with. */
export class OpenWrites extends WriteNumbers {
  readonly #newId: (otherId?: string) => string

  /** @param newId generates a session id that belongs to the shard */
  constructor(caller: string, newId: (otherId?: string) => string) {
    super(caller)
    this.#newId = newId
  }

  /** Adds a write id to a call that must not be applied twice. Pass that id to {@link settle} at the end. */
  assignWriteId(call: Call): Call {
    const { name, declaration, options, context } = call
    // 'same server' marks the calls that may be repeated only where their write id is known, such as an increment.
    const needsWriteId = declaration.repeat === 'same server' && declaration.about !== 'many'
    if (!needsWriteId || context.writeId) return call
    // If the call gives its session a new id, we choose that here. No store keeps ids, so after a lost answer, the
    // owner could not tell us the one that it had chosen.
    const changesId = name !== 'create' && declaration.returns === 'new session' && !options?.rebind
    const newId = changesId ? this.#newId(context.nextId) : undefined
    const writeId = this.next(newId, name === 'update' ? {} : undefined)
    const needsId = name === 'create' && options?.id === undefined
    const tagged = call.with(needsId ? { id: this.#newId() } : undefined, { writeId })
    if (tagged === call) this.settle(writeId)
    return tagged
  }
}

/** Marks a call as a retry of an attempt that may have been applied. */
export const markAsRetry = (call: Call): Call => {
  const { writeId } = call.context
  return writeId ? call.withContext({ writeId: { ...writeId, isRepeated: true } }) : call
}

/**
 * Adapts a login to a split that happened while it waited: its new session id must hash to the session's new shard.
 * @throws CONNECTION_LOST if the login may have been applied with an id that now belongs to another shard
 */
export const adaptToSplit = (call: Call, shardCount: number, random: Random): Call => {
  const { writeId } = call.context
  if (writeId?.newId === undefined || call.key === undefined) return call
  const shard = shardOf(call.key, shardCount)
  if (shardOf(sessionKey(writeId.newId), shardCount) === shard) return call
  const newId = idOfShard(shard, shardCount, random, writeId.newId)
  if (!writeId.isRepeated) return call.withContext({ writeId: { ...writeId, newId } })
  throw new SojournError('CONNECTION_LOST', 'the answer was lost while the region was split', { mayHaveApplied: true })
}
