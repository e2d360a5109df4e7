/** Keys, their entries, and the changes that commands decide on. */
import { type MaybePromise, SojournError } from '@sojourn/core/internal'
import type { Bytes, KeyItem } from './values.js'

/** Leaves room for a database and a generation in the id of a session. */
export const MAX_KEY_BYTES = 480

export interface Key {
  readonly db: number
  readonly name: Bytes
  /** The id of the key's first session. It is as secret as the name. */
  readonly id: string
}

/** @throws INVALID_DATA */
export const keyOf = (db: number, name: Bytes): Key => {
  if (name.length > MAX_KEY_BYTES)
    throw new SojournError('INVALID_DATA', `a key of ${name.length} bytes; at most ${MAX_KEY_BYTES} are allowed`)
  return { db, name, id: `key:${db}:${name}` }
}

/** The time to live of a key without an expiry. */
export const FOREVER = Number.POSITIVE_INFINITY

export interface KeyEntry extends KeyItem {
  readonly ttlMs: number
  /** Differs for each session that the key has had, and is the same in all regions. */
  readonly handle: string
  /** Changes with the value and the expiry. */
  readonly version: string
}

export interface KeyWrite extends KeyItem {
  /**
   * `save` stores the result of a request, and is dropped if it is late. `swap` stores a value only if the entry is
   * still the one on which the command decided.
   */
  readonly kind: 'save' | 'swap'
  /** Without it, the expiry stays. */
  readonly ttlMs?: number | undefined
  /** True if it also replaces the fields that others have written since the connection's read. */
  readonly isWhole?: boolean
}

export type KeyChange = KeyWrite | { readonly kind: 'expire'; readonly ttlMs: number } | { readonly kind: 'delete' }

export const DELETE: KeyChange = { kind: 'delete' }

/** A pure function. It is called again if another server changes the entry in the meantime. */
export type DecideKeyChange<R> = (entry: KeyEntry | undefined) => readonly [reply: R, change?: KeyChange | undefined]

/** With `read`, the client receives the value. With `peek`, it learns only that the key exists. */
export type Purpose = 'read' | 'peek' | 'change'

/** Sessions or locks. */
export interface EntryStore<E extends KeyEntry = KeyEntry> {
  find(key: Key, purpose: Purpose): MaybePromise<E | undefined>
  /** Returns false if `entry` is outdated, and nothing was changed. */
  apply(key: Key, entry: E | undefined, change: KeyChange): MaybePromise<boolean>
}
