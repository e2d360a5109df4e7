/**
 * Applies the calls on each session in the order in which they were made, even if the app does not await them. For
 * example, `end(id)` must first read the record, but a `get(id)` right after it must not find the session.
 */

import {
  type CallContext,
  deferred,
  isThenable,
  type MaybePromise,
  type SessionKey,
  type SubjectHash,
  withContext,
} from '@sojourn/core/internal'
import type { RecordRead, RecordStore } from '@sojourn/store'
import { copyOptions } from './arguments.js'

const ignoreRejection = async (promise: Promise<unknown> | undefined): Promise<void> => {
  try {
    await promise
  } catch {
    // The caller receives the error.
  }
}

/** Reads a record to decide which later calls must wait. Returns undefined if the read is asynchronous or fails. */
export const readIfSync = (store: Pick<RecordStore, 'read'>, key: SessionKey): RecordRead | undefined => {
  try {
    const reading = store.read(key)
    if (!isThenable(reading)) return reading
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
  /** The hashes by which a logout can name this login: its subject, then its session at an identity provider. */
  readonly cutoffScopes: readonly SubjectHash[]
}

/**
 * A call's *effect* is a promise that resolves once later calls would see its change. Most calls take effect
 * immediately. Logouts and logins first read records or ask other regions, so later calls on their sessions wait until
 * they have committed. Effects are kept by session key or subject hash, and only while their call is pending.
 *
 * Only the calls of one *sender* have an order. A client sends the steps of its updates one by one, and if each waited
 * for the prior reads of other senders, those waits would add up. So a client's read or change that needs no prior read
 * overtakes the waiting reads and changes of others. It overtakes nothing else, such as a logout.
 */
export class CallOrder {
  /** For each session, resolves when all earlier calls have taken effect. */
  readonly #effects = new Map<string, Promise<void>>()
  /** For each session, the senders of the calls that wait in {@link runForSender}. Undefined stands for this process. */
  readonly #waitingSenders = new Map<string, (string | undefined)[]>()
  /**
   * The pending calls that no call may overtake, such as logins and logouts, each as the list of the keys that it blocks.
   * A pending `endAll` adds one for a session as soon as a later call uses that session.
   */
  readonly #barriers = new Set<readonly string[]>()
  readonly #pendingEndAlls = new Set<PendingEndAll>()
  /** The logins in progress. The store may not list their sessions under their subjects yet. */
  readonly pendingLogins = new Set<PendingLogin>()
  #isEndingEarly = false
  /** The commit of the call that is starting, if it must first read its record. */
  #lateCommit: Promise<unknown> | undefined
  /** Resolves when all earlier `endAll` calls are complete. */
  #endAllsDone: Promise<unknown> = Promise.resolve()

  /** Runs a call that takes effect as soon as it starts, after the earlier calls on its session. */
  runInOrder<T>(key: string, call: () => MaybePromise<T>): MaybePromise<T> {
    const earlier = this.#earlierEffect(key)
    if (earlier === undefined) return call()
    const { answer, effect } = this.#runAfter(earlier, call)
    this.#appendBarrier([key], effect)
    return answer
  }

  /**
   * Like {@link runInOrder}, for a read or change, which may overtake those of other senders and be overtaken by them.
   * @param priorRead must end before the call starts
   */
  runForSender<T>(
    key: string,
    sender: string | undefined,
    call: () => MaybePromise<T>,
    priorRead?: Promise<unknown>,
  ): MaybePromise<T> {
    if (priorRead) this.#appendEffect([key], ignoreRejection(priorRead))
    const earlier = this.#earlierEffect(key)
    if (earlier === undefined || (!priorRead && this.#mayOvertake(key, sender))) return call()
    const { answer, effect } = this.#runAfter(earlier, call)
    const senders = this.#waitingSenders.getOrInsert(key, [])
    senders.push(sender)
    void effect.then(() => {
      senders.shift()
      if (senders.length === 0) this.#waitingSenders.delete(key)
    })
    this.#appendEffect([key], effect)
    return answer
  }

  #mayOvertake(key: string, sender: string | undefined): boolean {
    if (sender === undefined || this.#waitingSenders.get(key)?.includes(sender)) return false
    return ![...this.#barriers].some((keys) => keys.includes(key))
  }

  #runAfter<T>(earlier: Promise<void>, call: () => MaybePromise<T>): { answer: Promise<T>; effect: Promise<void> } {
    // The result is wrapped, so that the next call waits for this one to take effect, not to finish.
    const started = earlier.then(() => {
      this.#lateCommit = undefined
      return { answer: call(), lateCommit: this.#lateCommit }
    })
    const effect = ignoreRejection(started.then(({ lateCommit }) => lateCommit))
    return { answer: started.then(({ answer }) => answer), effect }
  }

  /** Makes later calls wait for a write that must first read its record, also those that are already waiting. */
  blockUntilCommitted(key: string, commit: Promise<unknown>): void {
    this.#lateCommit = commit
    this.blockUntil(key, commit)
  }

  /**
   * Runs a call that takes effect some time after it starts. Its context gets a hook that reports the commit.
   * @param blockedKeys the keys whose later calls wait for this one
   * @param awaitedKeys the keys whose earlier calls come first
   */
  async runUntilCommitted<O extends object, T>(
    blockedKeys: readonly string[],
    options: O,
    call: (options: O) => Promise<T>,
    awaitedKeys = blockedKeys,
  ): Promise<T> {
    const earlierEffects = new Set(awaitedKeys.map((key) => this.#earlierEffect(key)))
    earlierEffects.delete(undefined)
    const { promise: effect, resolve: release } = deferred()
    this.#appendBarrier(blockedKeys, effect)
    const onCommitted: CallContext['onCommitted'] = ({ done }) => void ignoreRejection(done).then(() => release())
    try {
      if (earlierEffects.size > 0) {
        options = copyOptions(options)
        await Promise.all([...earlierEffects])
      }
      return await call(withContext(options, { onCommitted }))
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
    this.#appendBarrier([key], ignoreRejection(effect))
  }

  #appendBarrier(keys: readonly string[], effect: Promise<void>): void {
    this.#barriers.add(keys)
    void effect.then(() => this.#barriers.delete(keys))
    this.#appendEffect(keys, effect)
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

  /** Makes later calls on `key` wait for the pending calls on `otherKey`. */
  orderAfter(key: string, otherKey: string): void {
    const effect = this.#effects.get(otherKey)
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

  /** Returns the effect that a new call on `key` must wait for. A pending `endAll` first ends that session. */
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
