/**
 * Keeps the event loop of an overloaded app turning, by handing sessions to its requests a few at a time.
 *
 * The answer to a read starts a request's handler. Answers come from memory or in batches, so a queue of a hundred
 * requests would run in one turn of the loop. No lease is renewed meanwhile, and no other process is answered. The shards
 * then move, more requests wait for them, and the next batch is larger still. A store with a pool of connections is
 * paced by that pool. Here, the answers queue instead, but only in a process whose loop has been blocked.
 *
 * A request whose client has gone keeps its place, even if it is a GET. It may be a logout, and if it ran later, it would
 * overwrite the user's later writes.
 */
import { andThen, type BlameClock, blameClockOf, type Call, type Clock, isThenable } from '@sojourn/core/internal'

/** How long one turn of the event loop may spend on delivering answers. The rest wait for the next turn. */
const SLICE_MS = 50
const MAX_ANSWERS_PER_TURN = 256
/**
 * Asynchronous answers are paced for this long after the event loop was last blocked. They arrive in batches, so it
 * would be too late to start pacing when the first handler of a batch blocks.
 */
const CAUTION_MS = 60_000
/** The maximum length of the queue. If it is full, further answers bypass it. */
const MAX_WAITING = 10_000

interface WaitingRead {
  readonly answer: unknown
  readonly resolve: (answer: unknown) => void
}

interface PacerOptions {
  readonly clock: Clock
  readonly perform: (call: Call) => unknown
  /** Returns false if no lease and no other process depends on this one's event loop. */
  readonly isNeeded: () => boolean
}

export class ReadPacer {
  readonly #options: PacerOptions
  readonly #blameClock: BlameClock
  /** The oldest comes first. */
  readonly #waiting: WaitingRead[] = []
  /** The number of planned calls of `#deliver`. Each has its own callback, so that its handler runs before the next. */
  #plannedCount = 0
  /** When the first of those began (monotonic). */
  #sliceStart: number | undefined

  constructor(options: PacerOptions) {
    this.#options = options
    this.#blameClock = blameClockOf(options.clock)
  }

  /** Performs a read now. Returns its answer, or a promise that delivers the answer in its turn. */
  read(call: Call): unknown {
    const answer = this.#options.perform(call)
    const cautionMs = isThenable(answer) ? CAUTION_MS : 0
    const isCalm = this.#waiting.length === 0 && this.#blameClock.msSinceBlock > cautionMs
    if (isCalm || !this.#options.isNeeded()) return answer
    return andThen(answer, (found) => this.#enqueue(found))
  }

  #enqueue(answer: unknown): unknown {
    if (this.#waiting.length >= MAX_WAITING) return answer
    return new Promise((resolve) => {
      this.#waiting.push({ answer, resolve })
      if (this.#sliceStart === undefined) this.#plan()
    })
  }

  #plan(): void {
    const count = Math.min(this.#waiting.length, MAX_ANSWERS_PER_TURN)
    for (; this.#plannedCount < count; this.#plannedCount++) this.#options.clock.soon(this.#deliver)
  }

  readonly #deliver = (): void => {
    const now = this.#options.clock.monotonic()
    this.#sliceStart ??= now
    const read = now - this.#sliceStart < SLICE_MS ? this.#waiting.shift() : undefined
    read?.resolve(read.answer)
    if (--this.#plannedCount > 0) return
    this.#sliceStart = undefined
    this.#plan()
  }
}
