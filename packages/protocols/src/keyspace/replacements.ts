/**
 * Defers the deletions of a Redis transaction. If the transaction then writes the key again, that replaces the value
 * and keeps the session, instead of counting as a logout.
 */
import { andThen, type MaybePromise } from '@sojourn/core/internal'
import { type EntryStore, FOREVER, type Key, type KeyChange, type KeyEntry, type LookupPurpose } from './entry.js'

export class DeferredDeletions implements EntryStore {
  readonly #store: EntryStore
  readonly #deleted = new Map<string, Key>()

  constructor(store: EntryStore) {
    this.#store = store
  }

  /** The deleted keys that were not written again. The caller deletes them when the transaction ends. */
  get deleted(): Key[] {
    return [...this.#deleted.values()]
  }

  find(key: Key, purpose: LookupPurpose): MaybePromise<KeyEntry | undefined> {
    return this.#deleted.has(key.id) ? undefined : this.#store.find(key, purpose)
  }

  apply(key: Key, entry: KeyEntry | undefined, change: KeyChange): MaybePromise<boolean> {
    if (change.kind === 'delete') {
      this.#deleted.set(key.id, key)
      return true
    }
    if (!this.#deleted.has(key.id)) return this.#store.apply(key, entry, change)
    const replacement = { ...change, ttlMs: change.ttlMs ?? FOREVER, isWhole: true }
    const applied = andThen(this.#store.find(key, 'change'), (stored) => this.#store.apply(key, stored, replacement))
    return andThen(applied, (isApplied) => isApplied && this.#deleted.delete(key.id))
  }
}
