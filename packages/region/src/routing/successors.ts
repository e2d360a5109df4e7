/** Passes the calls that wait for a shard on to its successors, after the region has moved. */
import { type Call, SojournError, sessionKey, WRITE_ID, writeIdOf } from '@sojourn/core/internal'
import { shardOf } from '@sojourn/wire'

/** The region in its new place. */
export interface NewLocation {
  readonly count: number
  perform(call: Call): unknown
  /** Makes a call about many sessions on some shards, as if they were one. */
  performOn(numbers: readonly number[], call: Call): unknown
  newId(shard: number): string
}

export class Successors {
  readonly #count: number
  readonly #next: NewLocation | SojournError

  /**
   * @param count the number of shards in the old place
   * @param next an error if this process cannot follow
   */
  constructor(count: number, next: NewLocation | SojournError) {
    this.#count = count
    this.#next = next
  }

  perform(shard: number, call: Call): unknown {
    const next = this.#next
    if (next instanceof SojournError) throw next
    if (call.declaration.about === 'one') return next.perform(withNewIdIn(next, call))
    if (this.#count === 1) return next.perform(call)
    const length = next.count / this.#count
    return next.performOn(
      Array.from({ length }, (_, at) => shard * length + at),
      call,
    )
  }
}

/**
 * A login may create a session, whose id the caller has chosen for the old shard.
 * @throws CONNECTION_LOST if the login may have been made, and another successor would have that session
 */
const withNewIdIn = (next: NewLocation, call: Call): Call => {
  const writeId = writeIdOf(call.options)
  if (writeId?.newId === undefined || call.key === undefined) return call
  const shard = shardOf(call.key, next.count)
  if (shardOf(sessionKey(writeId.newId), next.count) === shard) return call
  if (!writeId.isRepeated) return call.with({ [WRITE_ID]: { ...writeId, newId: next.newId(shard) } })
  throw new SojournError('CONNECTION_LOST', 'the answer was lost while the region was split', { mayHaveApplied: true })
}
