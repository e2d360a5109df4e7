/** Applies calls about one session in the order in which they were made, even if some have to wait. */

import type { MaybePromise, SessionKey, SubjectHash } from '@sojourn/core/internal'
import { deferred } from '@sojourn/core/internal'
import type { Committed, Reading, RecordStore } from '@sojourn/store'

/** The option that holds a call's commit hook. */
const COMMITTED: unique symbol = Symbol('sojourn.committed')

type Hook = (made: Committed) => void

/** The function to call when a call has committed; undefined if nobody waits for it. */
export const hookOf = (options: object): Hook | undefined => (options as { readonly [COMMITTED]?: Hook })[COMMITTED]

const settled = async (promise: Promise<unknown> | undefined): Promise<void> => {
  try {
    await promise
  } catch {
    // The caller receives the error.
  }
}

/**
 * Reads a record without waiting, to decide which later calls must wait. Undefined if the engine is asynchronous or
 * fails.
 */
export const glance = (store: Pick<RecordStore, 'read'>, key: SessionKey): Reading | undefined => {
  try {
    const reading = store.read(key)
    if (!(reading instanceof Promise)) return reading
    // An error of this unused read must not end the process.
    reading.catch(() => {})
  } catch {
    // The callers that need the record receive the error.
  }
  return undefined
}

/** A running end of all sessions. */
export interface EndOfAll {
  /** Ends one session before its turn, because a caller needs it. */
  readonly endEarly: (key: string) => void
  /** Sessions that it must not end. */
  readonly spared: Set<string>
}

interface Login {
  readonly key: SessionKey
  /** The subject, then the provider's session if there is one. */
  readonly names: readonly SubjectHash[]
}

/**
 * Most calls take effect at once. An end, a login or an end of many sessions first reads or asks others, and later
 * calls about its sessions wait until it has committed. Each entry has a waiting caller, so their number is bounded.
 */
export class CallOrder {
  /** For each session, resolves when all earlier calls have taken effect. */
  readonly #effects = new Map<string, Promise<void>>()
  readonly #endings = new Set<EndOfAll>()
  /** Logins without an answer, whose sessions the store may not list under their names yet. */
  readonly logins = new Set<Login>()
  #isEndingEarly = false
  /** Resolves when all earlier ends of all sessions are complete. */
  #ended: Promise<unknown> = Promise.resolve()

  /** Makes a call that takes effect at once, after earlier ones. */
  next<T>(key: string, call: () => MaybePromise<T>): MaybePromise<T> {
    const earlier = this.#earlier(key)
    if (earlier === undefined) return call()
    // Wrapped in an object, so that the next call waits for the start of this one, not for its answer.
    const turn = earlier.then(() => ({ answer: call() }))
    this.enter(key, turn)
    return turn.then(({ answer }) => answer)
  }

  /**
   * Makes a call that takes effect later, with an option that reports the commit.
   * @param holds the sessions whose later calls wait for this one
   * @param after the sessions whose earlier calls come first. Default: the same
   */
  async late<O extends object, T>(
    holds: readonly string[],
    options: O,
    call: (options: O) => Promise<T>,
    after = holds,
  ): Promise<T> {
    const earlier = new Set(after.map((key) => this.#earlier(key)))
    earlier.delete(undefined)
    const { promise: effect, resolve: over } = deferred()
    this.#enter(holds, effect)
    const hook: Hook = ({ done }) => void settled(done).then(() => over())
    try {
      if (earlier.size > 0) await Promise.all(earlier)
      return await call({ ...options, [COMMITTED]: hook })
    } finally {
      over()
    }
  }

  /** True if an earlier call about the session has not taken effect. */
  isPending(key: string): boolean {
    return this.#effects.has(key)
  }

  /** Makes later calls about a session wait for `effect`. */
  enter(key: string, effect: Promise<unknown>): void {
    this.#enter([key], settled(effect))
  }

  #enter(keys: readonly string[], effect: Promise<void>): void {
    const free: string[] = []
    for (const key of keys) {
      const earlier = this.#effects.get(key)
      if (earlier)
        this.#set(
          [key],
          earlier.then(() => effect),
        )
      else free.push(key)
    }
    this.#set(free, effect)
  }

  /** All keys share one promise, because a subject can have very many sessions. */
  #set(keys: readonly string[], effect: Promise<void>): void {
    for (const key of keys) this.#effects.set(key, effect)
    effect.then(() => {
      for (const key of keys) if (this.#effects.get(key) === effect) this.#effects.delete(key)
    })
  }

  /** Makes later calls about a session wait for the current calls about another key. */
  follow(key: string, other: string): void {
    const effect = this.#effects.get(other)
    if (effect) this.enter(key, effect)
  }

  /** Ends all sessions after the earlier calls. */
  whileEnding<T>(ending: EndOfAll, end: () => Promise<T>): Promise<T> {
    const earlier = Promise.all([this.#ended, ...this.#effects.values()])
    this.#endings.add(ending)
    const ended = earlier.then(end).finally(() => this.#endings.delete(ending))
    this.#ended = settled(ended)
    return ended
  }

  /** Protects a new session from ends that were called earlier. Returns a function to call when it has been created. */
  creating(): (key: SessionKey) => void {
    const endings = [...this.#endings]
    return (key) => {
      for (const { spared } of endings) spared.add(key)
    }
  }

  #earlier(key: string): Promise<void> | undefined {
    if (this.#endings.size === 0 && this.#effects.size === 0) return undefined
    // An early end calls this method as well. Several ends of all sessions handle a session in their order.
    if (!this.#isEndingEarly) {
      this.#isEndingEarly = true
      for (const { endEarly } of this.#endings) endEarly(key)
      this.#isEndingEarly = false
    }
    return this.#effects.get(key)
  }
}
