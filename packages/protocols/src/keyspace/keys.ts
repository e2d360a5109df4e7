/** The keyspace as the commands of one connection use it. */
import { andThen, type MaybePromise, SojournError } from '@sojourn/core/internal'
import { aliasStore } from './aliases.js'
import { DELETE, type DecideKeyChange, type EntryStore, type Key, type KeyEntry } from './entry.js'
import type { Keyspace } from './keyspace.js'
import { handleIn } from './listing.js'
import { RecentWrites } from './recent-writes.js'
import { Replacements } from './replacements.js'
import { SessionStore } from './session-store.js'

const MAX_ATTEMPTS = 100
/** Deleting a key may take a round trip to other regions, so many are deleted at a time. */
const DELETED_AT_ONCE = 128

export class Keys {
  readonly space: Keyspace
  readonly writes: RecentWrites
  readonly #sessions: SessionStore
  readonly #aliases: EntryStore
  #transaction: Replacements | undefined

  constructor(space: Keyspace, needAdmin: () => void) {
    this.#aliases = aliasStore(space, needAdmin)
    this.space = space
    this.writes = new RecentWrites(space)
    this.#sessions = new SessionStore(space, this.writes)
  }

  #storeOf({ name }: Key): EntryStore {
    if (handleIn(name) !== undefined) return this.#aliases
    return this.space.isLock(name) ? this.space.locks : (this.#transaction ?? this.#sessions)
  }

  /** For commands that give the value to the client, which may save it later. */
  read<R>(key: Key, reply: (entry: KeyEntry | undefined) => R): MaybePromise<R> {
    return andThen(this.#storeOf(key).find(key, 'read'), reply)
  }

  peek<R>(key: Key, reply: (entry: KeyEntry | undefined) => R): MaybePromise<R> {
    return andThen(this.#storeOf(key).find(key, 'peek'), reply)
  }

  /** An expiry that has passed deletes the key. */
  change<R>(key: Key, decide: DecideKeyChange<R>, attempts = MAX_ATTEMPTS): MaybePromise<R> {
    if (attempts === 0)
      throw new SojournError('OVERLOADED', `other servers changed the key ${MAX_ATTEMPTS} times in a row`)
    const store = this.#storeOf(key)
    return andThen(store.find(key, 'change'), (entry) => {
      const [reply, change] = decide(entry)
      if (change === undefined) return reply
      const isOver = change.kind !== 'delete' && change.ttlMs !== undefined && change.ttlMs <= 0
      return andThen(store.apply(key, entry, isOver ? DELETE : change), (isMade) =>
        isMade ? reply : this.change(key, decide, attempts - 1),
      )
    })
  }

  /** Renews a key. This is no read, so a late write that follows stays late. */
  touch(key: Key, ttlMs: number): MaybePromise<KeyEntry | undefined> {
    return this.change(key, (entry) => [entry, entry && { kind: 'expire', ttlMs }])
  }

  /** Renews a key and reads it. */
  async renew(key: Key, ttlMs: number): Promise<KeyEntry | undefined> {
    const found = await this.touch(key, ttlMs)
    return ttlMs > 0 ? this.read(key, (entry) => entry) : found
  }

  /** Also ends a session that has not arrived here yet. Returns true if the key existed. */
  async delete(key: Key): Promise<boolean> {
    const handle = handleIn(key.name)
    if (handle === undefined) return this.change(key, (entry) => [entry !== undefined, DELETE])
    return (await this.space.sessions.endHandle(handle, { reason: 'revoked' })).ended > 0
  }

  /** Runs commands in which a deletion and a later write of a key are a replacement. No others may run meanwhile. */
  async transact<R>(commands: () => Promise<R>): Promise<R> {
    const transaction = new Replacements(this.#sessions)
    this.#transaction = transaction
    const result = await commands().finally(() => {
      this.#transaction = undefined
    })
    await this.deleteAll(transaction.deleted)
    return result
  }

  /** Returns the number of keys that existed. */
  async deleteAll(keys: readonly Key[]): Promise<number> {
    const left = [...new Map(keys.map((key) => [key.id, key])).values()]
    let deleted = 0
    while (left.length > 0) {
      const existed = await Promise.all(left.splice(0, DELETED_AT_ONCE).map((key) => this.delete(key)))
      deleted += existed.filter(Boolean).length
    }
    return deleted
  }

  /** @param db undefined for all databases */
  async flush(db: number | undefined): Promise<void> {
    await this.space.listing.flush(db)
    this.#sessions.forgetReads()
  }

  close(): void {
    this.#sessions.forgetReads()
  }
}
