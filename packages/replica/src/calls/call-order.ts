/**
 * Applies the calls on each session in the order in which they were made, even if some of them are asynchronous and the
 * app does not await them.
 */

import type { MaybePromise, SessionKey, SubjectHash } from '@sojourn/core/internal'
import { deferred } from '@sojourn/core/internal'
import type { Committed, Reading, RecordStore } from '@sojourn/store'

/** The key under which a call's options carry its commit hook. */
const COMMIT_HOOK: unique symbol = Symbol('sojourn.committed')

type CommitHook = (committed: Committed) => void

/** Returns the hook to call when a call has committed, or undefined if no later call waits for it. */
export const commitHookOf = (options: object): CommitHook | undefined =>
  (options as { readonly [COMMIT_HOOK]?: CommitHook })[COMMIT_HOOK]

const ignoreRejection = async (promise: Promise<unknown> | undefined): Promise<void> => {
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
export interface PendingEndAll {
  /** Ends one session ahead of the scan, because a later call is about to use it. */
  readonly endEarly: (key: string) => void
  /** The sessions that were created after the call, and must survive it. */
  readonly spared: Set<string>
}

interface PendingLogin {
  readonly key: SessionKey
  /**
   * The hashes by which a logout can address this login: its subject, then its session at an identity provider, if any.
   */
  readonly cutoffScopes: readonly SubjectHash[]
}

/**
 * A call's *effect* is a promise that resolves once later calls would see its change. Most calls take effect
 * immediately. Logouts and logins first read records or ask other regions, so later calls on their sessions wait until
 * they have committed. Each entry belongs to a pending call, which bounds their number.
 */
export class CallOrder {
  /** For each session, resolves when all earlier calls have taken effect. */
  readonly #effects = new Map<string, Promise<void>>()
  readonly #pendingEndAlls = new Set<PendingEndAll>()
  /** The logins in progress. The store may not list their sessions under their subjects yet. */
  readonly pendingLogins = new Set<PendingLogin>()
  #isEndingEarly = false
  /** Resolves when all earlier `endAll` calls are complete. */
  #endAllsDone: Promise<unknown> = Promise.resolve()

  /** Runs a call that takes effect as soon as it starts, after the earlier calls on its session. */
  runInOrder<T>(key: string, call: () => MaybePromise<T>): MaybePromise<T> {
    const earlier = this.#earlierEffect(key)
    if (earlier === undefined) return call()
    // The result is wrapped, so that the next call waits for this one to start, not to finish.
    const started = earlier.then(() => ({ answer: call() }))
    this.blockUntil(key, started)
    return started.then(({ answer }) => answer)
  }

  /**
   * Runs a call that takes effect some time after it starts. Its options get a hook that reports the commit.
   * @param blocked the sessions whose later calls wait for this one
   * @param after the sessions whose earlier calls come first. Default: the same
   */
  async runUntilCommitted<O extends object, T>(
    blocked: readonly string[],
    options: O,
    call: (options: O) => Promise<T>,
    after = blocked,
  ): Promise<T> {
    const earlier = new Set(after.map((key) => this.#earlierEffect(key)))
    earlier.delete(undefined)
    const { promise: effect, resolve: release } = deferred()
    this.#appendEffect(blocked, effect)
    const hook: CommitHook = ({ done }) => void ignoreRejection(done).then(() => release())
    try {
      if (earlier.size > 0) await Promise.all(earlier)
      return await call({ ...options, [COMMIT_HOOK]: hook })
    } finally {
      release()
    }
  }

  /** Returns true if an earlier call on the session has not taken effect yet. */
  isPending(key: string): boolean {
    return this.#effects.has(key)
  }

  /** Makes later calls on a session wait for `effect`. */
  blockUntil(key: string, effect: Promise<unknown>): void {
    this.#appendEffect([key], ignoreRejection(effect))
  }

  #appendEffect(keys: readonly string[], effect: Promise<void>): void {
    const idleKeys: string[] = []
    for (const key of keys) {
      const earlier = this.#effects.get(key)
      if (earlier)
        this.#setEffect(
          [key],
          earlier.then(() => effect),
        )
      else idleKeys.push(key)
    }
    this.#setEffect(idleKeys, effect)
  }

  /** All keys share one promise, because a subject can have very many sessions. */
  #setEffect(keys: readonly string[], effect: Promise<void>): void {
    for (const key of keys) this.#effects.set(key, effect)
    effect.then(() => {
      for (const key of keys) if (this.#effects.get(key) === effect) this.#effects.delete(key)
    })
  }

  /** Makes later calls on `key` wait for the pending calls on `other`. */
  orderAfter(key: string, other: string): void {
    const effect = this.#effects.get(other)
    if (effect) this.blockUntil(key, effect)
  }

  /** Runs an `endAll` after all earlier calls. */
  runEndAll<T>(endAll: PendingEndAll, end: () => Promise<T>): Promise<T> {
    const earlier = Promise.all([this.#endAllsDone, ...this.#effects.values()])
    this.#pendingEndAlls.add(endAll)
    const ended = earlier.then(end).finally(() => this.#pendingEndAlls.delete(endAll))
    this.#endAllsDone = ignoreRejection(ended)
    return ended
  }

  /** Protects a new session from earlier `endAll` calls. Call the returned function with its key once it exists. */
  protectNewSession(): (key: SessionKey) => void {
    const endAlls = [...this.#pendingEndAlls]
    return (key) => {
      for (const { spared } of endAlls) spared.add(key)
    }
  }

  #earlierEffect(key: string): Promise<void> | undefined {
    if (this.#pendingEndAlls.size === 0 && this.#effects.size === 0) return undefined
    // `endEarly` reenters this method. Concurrent `endAll` calls handle the session in their call order.
    if (!this.#isEndingEarly) {
      this.#isEndingEarly = true
      for (const { endEarly } of this.#pendingEndAlls) endEarly(key)
      this.#isEndingEarly = false
    }
    return this.#effects.get(key)
  }
}
