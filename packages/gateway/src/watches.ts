/** Invalidates clients' caches. A watch is a one-shot subscription: it tells a client when a cached session changes. */
import type { SessionKey } from '@sojourn/core/internal'

export interface Watcher {
  /** Notifies the client. Resolves when it no longer uses its copy, or returns undefined if nobody needs to wait. */
  changed(key: SessionKey): Promise<void> | undefined
  /** Reserves the memory for one watch. Returns false if there is none left. */
  reserveWatch(): boolean
  releaseWatch(): void
}

/** One client's subscription to one session. The session's next change removes it. */
export interface Watch {
  readonly watcher: Watcher
  /** True once an answer has allowed the client to cache the session. */
  isUsed: boolean
  /** The next watch on the same session, in a linked list. */
  next: Watch | undefined
}

/** Each client may watch a limited number of sessions. Beyond that, its oldest watch and that copy are evicted. */
export class Watches {
  /** The invalidations that clients have not confirmed yet. */
  readonly revocations = new Revocations()
  readonly #maxPerWatcher: number
  readonly #seesChangesOf: (key: SessionKey) => boolean
  readonly #byKey = new Map<SessionKey, Watch>()
  readonly #byWatcher = new Map<Watcher, Set<SessionKey>>()
  #count = 0

  /** @param seesChangesOf returns false for a session whose changes this process is not notified of */
  constructor(maxPerWatcher: number, seesChangesOf: (key: SessionKey) => boolean = () => true) {
    this.#maxPerWatcher = maxPerWatcher
    this.#seesChangesOf = seesChangesOf
  }

  get count(): number {
    return this.#count
  }

  has(key: SessionKey): boolean {
    return this.#byKey.has(key)
  }

  /**
   * Subscribes the watcher to the session's next change. Call it before reading the session, so no change is missed.
   * @returns undefined if there is no memory left for the watch, or changes are not reported here
   */
  watch(key: SessionKey, watcher: Watcher): Watch | undefined {
    if (!this.#seesChangesOf(key)) return undefined
    const existing = this.#find(key, watcher)
    if (existing) return existing
    const keys = this.#byWatcher.get(watcher) ?? new Set()
    if (keys.size >= this.#maxPerWatcher) {
      const [oldest] = keys
      this.release(oldest!, watcher)
      this.#notify(oldest!, watcher)
    }
    if (!watcher.reserveWatch()) return undefined
    const watch: Watch = { watcher, isUsed: false, next: this.#byKey.get(key) }
    this.#byKey.set(key, watch)
    this.#byWatcher.set(watcher, keys.add(key))
    this.#count++
    return watch
  }

  #find(key: SessionKey, watcher: Watcher): Watch | undefined {
    let watch = this.#byKey.get(key)
    while (watch !== undefined && watch.watcher !== watcher) watch = watch.next
    return watch
  }

  /** Allows the client to cache the session. Returns false if the session has changed since the watch began. */
  use(key: SessionKey, watch: Watch): boolean {
    const isCurrent = this.#find(key, watch.watcher) === watch
    if (isCurrent) watch.isUsed = true
    return isCurrent
  }

  /** Removes a watch after a read, unless this read or a concurrent one has allowed the client to cache the session. */
  unwatch(key: SessionKey, watch: Watch): void {
    if (!watch.isUsed && this.#find(key, watch.watcher) === watch) this.release(key, watch.watcher)
  }

  /** Notifies the watchers of these sessions, and removes their watches. */
  changed(keys: readonly SessionKey[]): void {
    if (this.#byKey.size === 0) return
    for (const key of keys) {
      let watch = this.#byKey.get(key)
      if (watch === undefined) continue
      this.#byKey.delete(key)
      for (; watch !== undefined; watch = watch.next) {
        this.#uncount(key, watch.watcher)
        this.#notify(key, watch.watcher)
      }
    }
  }

  #notify(key: SessionKey, watcher: Watcher): void {
    const copyDropped = watcher.changed(key)
    if (copyDropped) this.revocations.add(key, copyDropped)
  }

  /** Invalidates all copies, because another process may change the sessions from now on. */
  changedAll(): void {
    this.changed([...this.#byKey.keys()])
  }

  /** Removes all watches of a client that has disconnected. */
  forget(watcher: Watcher): void {
    for (const key of [...(this.#byWatcher.get(watcher) ?? [])]) this.release(key, watcher)
    this.#byWatcher.delete(watcher)
  }

  /** Removes a watch without a notification, as for a client that changes the session and has dropped its copy. */
  release(key: SessionKey, watcher: Watcher): void {
    let previous: Watch | undefined
    let watch = this.#byKey.get(key)
    while (watch !== undefined && watch.watcher !== watcher) {
      previous = watch
      watch = watch.next
    }
    if (watch === undefined) return
    if (previous) previous.next = watch.next
    else if (watch.next) this.#byKey.set(key, watch.next)
    else this.#byKey.delete(key)
    this.#uncount(key, watcher)
  }

  #uncount(key: SessionKey, watcher: Watcher): void {
    this.#count--
    watcher.releaseWatch()
    this.#byWatcher.get(watcher)?.delete(key)
  }
}

/**
 * Tracks revocations: invalidations of cached copies that are not confirmed yet. Answers about a changed session wait
 * for them, so that no other process can serve the previous state after a caller has seen the new one (ADR 26).
 */
class Revocations {
  /** For each changed session, a promise that resolves when no process serves an earlier state. */
  readonly #pending = new Map<SessionKey, Promise<unknown>>()

  get size(): number {
    return this.#pending.size
  }

  /** @param dropped resolves when a process has dropped its copy of the session, or the copy has timed out */
  add(key: SessionKey, dropped: Promise<unknown>): void {
    const earlier = this.#pending.get(key)
    const combined = earlier ? Promise.all([earlier, dropped]) : dropped
    this.#pending.set(key, combined)
    combined.then(() => {
      if (this.#pending.get(key) === combined) this.#pending.delete(key)
    })
  }

  /** Returns a promise for the session's pending invalidations, or undefined if there are none. */
  of(key: SessionKey): Promise<unknown> | undefined {
    return this.#pending.get(key)
  }

  /** Returns a promise for all invalidations that are pending now, or undefined if there are none. */
  all(): Promise<unknown> | undefined {
    return this.#pending.size === 0 ? undefined : Promise.all(this.#pending.values())
  }

  /** Skips the wait for a session of which no other process can have a copy. */
  delete(key: SessionKey): void {
    this.#pending.delete(key)
  }
}
