/**
 * Applies the calls on each session in the order in which they were made, even if some of them are asynchronous and the
 * app does not await them.
 */

import type { MaybePromise, SessionKey, SubjectHash } from '@sojourn/core/internal'
import { deferred } from '@sojourn/core/internal'
import type { Committed, Reading, RecordStore } from '@sojourn/store'

/** The key under which a call's options carry its commit hook. */
const COMMITTED: unique symbol = Symbol('sojourn.committed')

type Hook = (made: Committed) => void

/** Returns the hook to call when a call has committed, or undefined if no later call waits for it. */
export const hookOf = (options: object): Hook | undefined => (options as { readonly [COMMITTED]?: Hook })[COMMITTED]

const settled = async (promise: Promise<unknown> | undefined): Promise<void> => {
  try {
    await promise
  } catch {
    // The caller receives the error.
  }
}

/**
 * Reads a record synchronously, to decide which later calls must wait. Returns undefined if the engine is asynchronous
 * or fails.
 */
export const readIfSync = (store: Pick<RecordStore, 'read'>, key: SessionKey): Reading | undefined => {
  try {
    const reading = store.read(key)
    if (!(reading instanceof Promise)) return reading
    // Nobody awaits this read, so its failure must not become an unhandled rejection.
    reading.catch(() => {})
  } catch {
    // The callers that need the record receive the error.
  }
  return undefined
}

/** An `endAll` that is in progress. */
export interface EndOfAll {
  /** Ends one session ahead of the scan, because a later call is about to use it. */
  readonly endEarly: (key: string) => void
  /** The sessions that were created after the call, and must survive it. */
  readonly spared: Set<string>
}

interface Login {
  readonly key: SessionKey
  /** The hash of the subject, followed by that of the identity provider's session if there is one. */
  readonly names: readonly SubjectHash[]
}

/**
 * Most calls take effect immediately. Logouts and logins first read records or ask other regions, so later calls on
 * their sessions wait until they have committed. Each entry belongs to a pending call, which bounds their number.
 */
export class CallOrder {
  /** For each session, resolves when all earlier calls have taken effect. */
  readonly #effects = new Map<string, Promise<void>>()
  readonly #endings = new Set<EndOfAll>()
  /** The logins in progress. The store may not list their sessions under their subjects yet. */
  readonly logins = new Set<Login>()
  #isEndingEarly = false
  /** Resolves when all earlier `endAll` calls are complete. */
  #ended: Promise<unknown> = Promise.resolve()

  /** Runs a call that takes effect as soon as it starts, after the earlier calls on its session. */
  next<T>(key: string, call: () => MaybePromise<T>): MaybePromise<T> {
    const earlier = this.#earlier(key)
    if (earlier === undefined) return call()
    // The result is wrapped, so that the next call waits for this one to start, not to finish.
    const started = earlier.then(() => ({ answer: call() }))
    this.enter(key, started)
    return started.then(({ answer }) => answer)
  }

  /**
   * Runs a call that takes effect some time after it starts. Its options get a hook that reports the commit.
   * @param blocked the sessions whose later calls wait for this one
   * @param after the sessions whose earlier calls come first. Default: the same
   */
  async late<O extends object, T>(
    blocked: readonly string[],
    options: O,
    call: (options: O) => Promise<T>,
    after = blocked,
  ): Promise<T> {
    const earlier = new Set(after.map((key) => this.#earlier(key)))
    earlier.delete(undefined)
    const { promise: effect, resolve: release } = deferred()
    this.#enter(blocked, effect)
    const hook: Hook = ({ done }) => void settled(done).then(() => release())
    try {
      if (earlier.size > 0) await Promise.all(earlier)
      return await call({ ...options, [COMMITTED]: hook })
    } finally {
      release()
    }
  }

  /** Returns true if an earlier call on the session has not taken effect yet. */
  isPending(key: string): boolean {
    return this.#effects.has(key)
  }

  /** Makes later calls on a session wait for `effect`. */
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

  /** Makes later calls on `key` wait for the pending calls on `other`. */
  follow(key: string, other: string): void {
    const effect = this.#effects.get(other)
    if (effect) this.enter(key, effect)
  }

  /** Runs an `endAll` after all earlier calls. */
  whileEnding<T>(ending: EndOfAll, end: () => Promise<T>): Promise<T> {
    const earlier = Promise.all([this.#ended, ...this.#effects.values()])
    this.#endings.add(ending)
    const ended = earlier.then(end).finally(() => this.#endings.delete(ending))
    this.#ended = settled(ended)
    return ended
  }

  /** Protects a new session from earlier `endAll` calls. Call the returned function with its key once it exists. */
  creating(): (key: SessionKey) => void {
    const endings = [...this.#endings]
    return (key) => {
      for (const { spared } of endings) spared.add(key)
    }
  }

  #earlier(key: string): Promise<void> | undefined {
    if (this.#endings.size === 0 && this.#effects.size === 0) return undefined
    // `endEarly` reenters this method. Concurrent `endAll` calls handle the session in their call order.
    if (!this.#isEndingEarly) {
      this.#isEndingEarly = true
      for (const { endEarly } of this.#endings) endEarly(key)
      this.#isEndingEarly = false
    }
    return this.#effects.get(key)
  }
}
