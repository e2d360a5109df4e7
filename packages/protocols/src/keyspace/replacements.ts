/** Holds back the deletions of a transaction, so that a later write in it replaces the value and keeps the session. */
import { andThen, type MaybePromise } from '@sojourn/core/internal'
import { type EntryStore, FOREVER, type Key, type KeyChange, type KeyEntry, type Purpose } from './entry.js'

export class Replacements implements EntryStore {
  readonly #store: EntryStore
  readonly #deleted = new Map<string, Key>()

  constructor(store: EntryStore) {
    this.#store = store
  }

  /** The keys whose deletion no write has followed. */
  get deleted(): Key[] {
    return [...this.#deleted.values()]
  }

  find(key: Key, purpose: Purpose): MaybePromise<KeyEntry | undefined> {
    return this.#deleted.has(key.id) ? undefined : this.#store.find(key, purpose)
  }

  apply(key: Key, entry: KeyEntry | undefined, change: KeyChange): MaybePromise<boolean> {
    if (change.kind === 'delete') {
      this.#deleted.set(key.id, key)
      return true
    }
    if (!this.#deleted.has(key.id)) return this.#store.apply(key, entry, change)
    const whole = { ...change, ttlMs: change.ttlMs ?? FOREVER, isWhole: true }
    const made = andThen(this.#store.find(key, 'change'), (old) => this.#store.apply(key, old, whole))
    return andThen(made, (isMade) => isMade && this.#deleted.delete(key.id))
  }
}
