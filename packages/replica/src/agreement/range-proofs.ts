/**
 * Proves that a peer holds the same records in ranges of keys, for `sojourn verify --with-peers`.
 *
 * A peer answers a `digest` only about the ranges that differ. Silence proves nothing, because the peer may ignore a
 * question or truncate its answer. So we send a wrong digest for each range that we ask about, which makes the peer
 * show its own. A range is proved only by a digest that the peer has shown, whichever question that answers.
 */
import { type Deferred, deferred, sleep } from '@sojourn/core/internal'
import { RANGE_BITS } from '@sojourn/store'
import type { Digest, Versions } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'
import { decodeDigests, encodeDigests, MAX_LISTED_RECORDS, rangeOf, STEP_BITS } from './digests.js'

/** The proved ranges are the children of the top-level ones, so that few of them have a write in flight. */
const BITS = RANGE_BITS + STEP_BITS
const CHILDREN = 2 ** STEP_BITS
/** A peer answers a top-level question with the children's digests only if its store is large. This has a margin. */
const LARGE_STORE = 2 * MAX_LISTED_RECORDS * 2 ** RANGE_BITS
/** A question to a small store has no more digests than a top-level one, so it fits into the same frames. */
const MAX_PARENTS = 2 ** RANGE_BITS / CHILDREN
/** How long a round waits for an answer. A later answer serves the next round. */
const ANSWER_WAIT_MS = 1_000

type DigestsByRange = ReadonlyMap<number, number | undefined>

const childrenOf = (parents: readonly number[]): number[] =>
  parents.flatMap((parent) => Array.from({ length: CHILDREN }, (_, child) => parent * CHILDREN + child))

const byRange = (parents: readonly number[], sums: Uint32Array): DigestsByRange =>
  new Map(childrenOf(parents).map((range, index) => [range, sums[index]]))

/** Adds up the low halves of the listed versions, as the index does. */
const sumsOf = ({ ranges, versions }: Versions): DigestsByRange => {
  const sums = new Uint32Array(2 ** BITS)
  for (const { key, version } of versions) sums[rangeOf(key, BITS)]! += Number.parseInt(version.slice(8), 16)
  return new Map(ranges.map((range) => [range, sums[range]]))
}

/**
 * @internal Returns all ranges of a shard. Both divide the keys by their first bits.
 * @example rangesOfShard(1, 2) // 4096 to 8191
 */
export const rangesOfShard = (shard: number, shards: number): number[] =>
  Array.from({ length: 2 ** BITS / shards }, (_, offset) => (shard * 2 ** BITS) / shards + offset)

export class RangeProofs {
  readonly #context: ReplicaContext
  readonly #ask: (question: Digest) => void
  /** The peer's next digests. Undefined while no round waits for them. */
  #answer: Deferred<DigestsByRange> | undefined

  constructor(context: ReplicaContext, ask: (question: Digest) => void) {
    this.#context = context
    this.#ask = ask
  }

  get #isLarge(): boolean {
    return this.#context.store.index.size > LARGE_STORE
  }

  /** Passes an answer to the rounds that wait. The type tells it from a question of the peer's own check. */
  received(message: Digest | Versions): void {
    const isAnswer = message.bits === BITS && message.type === (this.#isLarge ? 'digest' : 'versions')
    if (this.#answer === undefined || !isAnswer || message.ranges.length > 2 ** BITS) return
    this.#answer.resolve(
      message.type === 'digest' ? byRange(message.ranges, decodeDigests(message.sums)) : sumsOf(message),
    )
    this.#answer = undefined
  }

  /** Asks the peer once. Returns the ranges that are still unproved, and true if it has shown that one differs. */
  async prove(ranges: readonly number[]): Promise<{ unproved: readonly number[]; differs: boolean }> {
    const { store, clock } = this.#context
    const parents = [...new Set(ranges.map((range) => range >>> STEP_BITS))]
    const readOurs = () => byRange(parents, store.index.digestsBelow(parents, RANGE_BITS, BITS))
    const before = readOurs()
    this.#answer ??= deferred()
    this.#ask(this.#question(parents, new Set(ranges), before))
    const theirs = await Promise.race([this.#answer.promise, sleep(clock, ANSWER_WAIT_MS)])
    if (theirs === undefined) return { unproved: ranges, differs: false }
    // The question has followed our writes, and the answer the peer's. So either of our readings may be the equal one.
    const after = readOurs()
    const unproved = ranges.filter((range) => ![before.get(range), after.get(range)].includes(theirs.get(range)))
    return { unproved, differs: unproved.some((range) => theirs.has(range)) }
  }

  #question(parents: readonly number[], asked: ReadonlySet<number>, ours: DigestsByRange): Digest {
    if (!this.#isLarge) {
      const ranges = parents.slice(0, MAX_PARENTS)
      const sums = Uint32Array.from(childrenOf(ranges), (range) =>
        asked.has(range) ? ~ours.get(range)! : ours.get(range)!,
      )
      return { type: 'digest', bits: BITS, above: RANGE_BITS, ranges, sums: encodeDigests(sums), isSure: true }
    }
    const sums = this.#context.store.index.rangeDigests.map((sum, range) => (parents.includes(range) ? ~sum : sum))
    return { type: 'digest', bits: RANGE_BITS, above: 0, ranges: [], sums: encodeDigests(sums), isSure: true }
  }
}
