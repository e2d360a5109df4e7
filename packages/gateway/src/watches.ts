/** Notifies clients of the next change of the sessions that they cache. */
import type { SessionKey } from '@sojourn/core/internal'
import { Revocations } from './revocations.js'

export interface Watcher {
  /** Resolves when the client no longer uses its copy; undefined if nobody waits for that. */
  changed(key: SessionKey): Promise<void> | undefined
  /** Takes the memory of one watch. Returns false if there is none left. */
  takeWatch(): boolean
  giveWatch(): void
}

/** A watched session. If another watch has replaced it, the session has changed since. */
export interface Watch {
  readonly watcher: Watcher
  /** True if an answer has let the client keep a copy. */
  isUsed: boolean
  /** The next watch of the same session. */
  next: Watch | undefined
}

/** Each client may watch a limited number of sessions. The oldest watch gives way, and its client drops the copy. */
export class Watches {
  /** The copies of changed sessions that clients may still use. */
  readonly revocations = new Revocations()
  readonly #maxPerWatcher: number
  readonly #isReported: (key: SessionKey) => boolean
  readonly #byKey = new Map<SessionKey, Watch>()
  readonly #byWatcher = new Map<Watcher, Set<SessionKey>>()
  #count = 0

  /** @param isReported returns false for a session of whose changes this process does not hear */
  constructor(maxPerWatcher: number, isReported: (key: SessionKey) => boolean = () => true) {
    this.#maxPerWatcher = maxPerWatcher
    this.#isReported = isReported
  }

  get count(): number {
    return this.#count
  }

  has(key: SessionKey): boolean {
    return this.#byKey.has(key)
  }

  /**
   * Notifies the watcher once, of the next change. Call it before reading the session.
   * @returns undefined if there is no room for the watch, or changes are not reported here
   */
  watch(key: SessionKey, watcher: Watcher): Watch | undefined {
    if (!this.#isReported(key)) return undefined
    const standing = this.#find(key, watcher)
    if (standing) return standing
    const keys = this.#byWatcher.get(watcher) ?? new Set()
    if (keys.size >= this.#maxPerWatcher) {
      const [oldest] = keys
      this.#drop(oldest!, watcher)
      this.#tell(oldest!, watcher)
    }
    if (!watcher.takeWatch()) return undefined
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

  /** Lets the client keep a copy. Returns false if the session has changed since the watch began. */
  use(key: SessionKey, watch: Watch): boolean {
    const isStanding = this.#find(key, watch.watcher) === watch
    if (isStanding) watch.isUsed = true
    return isStanding
  }

  /** A read found nothing to keep. Another read, with a valid id of the same session, may have. */
  unwatch(key: SessionKey, watch: Watch): void {
    if (!watch.isUsed && this.#find(key, watch.watcher) === watch) this.#drop(key, watch.watcher)
  }

  changed(keys: readonly SessionKey[]): void {
    if (this.#byKey.size === 0) return
    for (const key of keys) {
      let watch = this.#byKey.get(key)
      if (watch === undefined) continue
      this.#byKey.delete(key)
      for (; watch !== undefined; watch = watch.next) {
        this.#forgotten(key, watch.watcher)
        this.#tell(key, watch.watcher)
      }
    }
  }

  #tell(key: SessionKey, watcher: Watcher): void {
    const over = watcher.changed(key)
    if (over) this.revocations.add(key, over)
  }

  /** Takes all copies back, because others may change the sessions from now on. */
  changedAll(): void {
    this.changed([...this.#byKey.keys()])
  }

  /** The client has dropped its copy, because it changes the session itself. */
  release(key: SessionKey, watcher: Watcher): void {
    if (this.#find(key, watcher)) this.#drop(key, watcher)
  }

  forget(watcher: Watcher): void {
    for (const key of [...(this.#byWatcher.get(watcher) ?? [])]) this.#drop(key, watcher)
    this.#byWatcher.delete(watcher)
  }

  #drop(key: SessionKey, watcher: Watcher): void {
    let before: Watch | undefined
    let watch = this.#byKey.get(key)
    while (watch !== undefined && watch.watcher !== watcher) {
      before = watch
      watch = watch.next
    }
    if (watch === undefined) return
    if (before) before.next = watch.next
    else if (watch.next) this.#byKey.set(key, watch.next)
    else this.#byKey.delete(key)
    this.#forgotten(key, watcher)
  }

  #forgotten(key: SessionKey, watcher: Watcher): void {
    this.#count--
    watcher.giveWatch()
    this.#byWatcher.get(watcher)?.delete(key)
  }
}
