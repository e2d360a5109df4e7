/** Invalidates clients' caches. A watch is a one-shot subscription: it tells a client when a cached session changes. */
import type { SessionKey } from '@sojourn/core/internal'

export interface Watcher {
  /** Notifies the client. */
  changed(key: SessionKey): void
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

/** Each client may watch a limited number of sessions. Beyond that, the oldest one is evicted. */
export class Watches {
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
      this.#release(oldest!, watcher)
      watcher.changed(oldest!)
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
    if (!watch.isUsed && this.#find(key, watch.watcher) === watch) this.#release(key, watch.watcher)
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
        watch.watcher.changed(key)
      }
    }
  }

  /** Invalidates all cache entries, because another process may change the sessions from now on. */
  changedAll(): void {
    this.changed([...this.#byKey.keys()])
  }

  /** Removes all watches of a client that has disconnected. */
  forget(watcher: Watcher): void {
    for (const key of [...(this.#byWatcher.get(watcher) ?? [])]) this.#release(key, watcher)
    this.#byWatcher.delete(watcher)
  }

  /** Removes a watch without a notification. */
  #release(key: SessionKey, watcher: Watcher): void {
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
