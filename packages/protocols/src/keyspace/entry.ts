/**
 * The data model that the Redis and Memcached commands share. A command looks up the `KeyEntry` of a `Key` and decides
 * on a `KeyChange`, which an `EntryStore` then applies.
 */
import { type MaybePromise, SojournError } from '@sojourn/core/internal'
import type { ByteString, KeyItem } from './values.js'

/** Leaves space in the session id for the database number, and for the random part that a reused key gets. */
export const MAX_KEY_BYTES = 480

export interface Key {
  readonly db: number
  readonly name: ByteString
  /** The id of the key's first session. It contains the name, so it is just as secret. */
  readonly id: string
}

/** @throws INVALID_DATA */
export const keyOf = (db: number, name: ByteString): Key => {
  if (name.length > MAX_KEY_BYTES)
    throw new SojournError('INVALID_DATA', `a key of ${name.length} bytes; at most ${MAX_KEY_BYTES} are allowed`)
  return { db, name, id: `key:${db}:${name}` }
}

/** The time to live of a key without an expiry. */
export const FOREVER = Number.POSITIVE_INFINITY

export interface KeyEntry extends KeyItem {
  readonly ttlMs: number
  /** The public name of the key's session. It changes when the key is reused, and is the same in all regions. */
  readonly handle: string
  /** Changes whenever the value or the expiry does. */
  readonly version: string
}

export interface KeyWrite extends KeyItem {
  /**
   * `save` stores the result of a web request, and is dropped if it arrives after a logout. `swap` is a
   * compare-and-set, which applies only if the entry is still the one that the command read.
   */
  readonly kind: 'save' | 'swap'
  /** If undefined, the expiry is unchanged. */
  readonly ttlMs?: number | undefined
  /** True to also overwrite the fields that other clients have written since this connection's read. */
  readonly isWhole?: boolean
}

export type KeyChange = KeyWrite | { readonly kind: 'expire'; readonly ttlMs: number } | { readonly kind: 'delete' }

export const DELETE: KeyChange = { kind: 'delete' }

/** Computes a command's reply and change. It must be pure, because it runs again if the entry changes concurrently. */
export type DecideKeyChange<R> = (entry: KeyEntry | undefined) => readonly [reply: R, change?: KeyChange | undefined]

/** `read` gives the client the value, `peek` only facts such as existence or TTL, and `change` precedes a write. */
export type LookupPurpose = 'read' | 'peek' | 'change'

/** The storage behind a key: sessions, locks or aliases. */
export interface EntryStore<E extends KeyEntry = KeyEntry> {
  find(key: Key, purpose: LookupPurpose): MaybePromise<E | undefined>
  /** Applies a change. Returns false, and changes nothing, if `entry` is outdated. */
  apply(key: Key, entry: E | undefined, change: KeyChange): MaybePromise<boolean>
}
