/**
 * One connection's view of the keyspace, through which all Redis and Memcached commands read and change keys. It picks
 * the store for each key (sessions, locks or aliases), and retries a change that lost a race with another server.
 */
import { andThen, type MaybePromise, SojournError } from '@sojourn/core/internal'
import { createAliasStore } from './aliases.js'
import { DELETE, type DecideKeyChange, type EntryStore, type Key, type KeyEntry } from './entry.js'
import type { Keyspace } from './keyspace.js'
import { handleInAlias } from './listing.js'
import { RecentWrites } from './recent-writes.js'
import { DeferredDeletions } from './replacements.js'
import { SessionEntryStore } from './session-store.js'

const MAX_ATTEMPTS = 100
/** A deletion may take a round trip to other regions, so this many run in parallel. */
const DELETE_BATCH_SIZE = 128

export class KeyspaceView {
  readonly keyspace: Keyspace
  readonly recentWrites: RecentWrites
  readonly #sessions: SessionEntryStore
  readonly #aliases: EntryStore
  #transaction: DeferredDeletions | undefined

  /** @param onAskingPeers called when a read has missed its key in this region */
  constructor(keyspace: Keyspace, requireAdmin: () => void, onAskingPeers: (key: Key) => void) {
    this.#aliases = createAliasStore(keyspace, requireAdmin)
    this.keyspace = keyspace
    this.recentWrites = new RecentWrites(keyspace)
    this.#sessions = new SessionEntryStore(keyspace, this.recentWrites, onAskingPeers)
  }

  #storeOf({ name }: Key): EntryStore {
    if (handleInAlias(name) !== undefined) return this.#aliases
    return this.keyspace.isLock(name) ? this.keyspace.locks : (this.#transaction ?? this.#sessions)
  }

  /** Reads a key for a command that returns the value to the client, which may later save a modified version. */
  read<R>(key: Key, toReply: (entry: KeyEntry | undefined) => R): MaybePromise<R> {
    return andThen(this.#storeOf(key).find(key, 'read'), toReply)
  }

  /** Looks a key up for a command that does not return its value. */
  peek<R>(key: Key, toReply: (entry: KeyEntry | undefined) => R): MaybePromise<R> {
    return andThen(this.#storeOf(key).find(key, 'peek'), toReply)
  }

  /** Applies the change that `decide` returns, and retries on a conflict. An expiry in the past deletes the key. */
  change<R>(key: Key, decide: DecideKeyChange<R>, attemptsLeft = MAX_ATTEMPTS): MaybePromise<R> {
    if (attemptsLeft === 0)
      throw new SojournError('OVERLOADED', `other servers changed the key ${MAX_ATTEMPTS} times in a row`)
    const store = this.#storeOf(key)
    return andThen(store.find(key, 'change'), (entry) => {
      const [reply, change] = decide(entry)
      if (change === undefined) return reply
      const isExpired = change.kind !== 'delete' && change.ttlMs !== undefined && change.ttlMs <= 0
      return andThen(store.apply(key, entry, isExpired ? DELETE : change), (isApplied) =>
        isApplied ? reply : this.change(key, decide, attemptsLeft - 1),
      )
    })
  }

  /** Sets a key's expiry. It does not count as a read, so a later write based on a deleted session is still dropped. */
  touch(key: Key, ttlMs: number): MaybePromise<KeyEntry | undefined> {
    return this.change(key, (entry) => [entry, entry && { kind: 'expire', ttlMs }])
  }

  async touchAndRead(key: Key, ttlMs: number): Promise<KeyEntry | undefined> {
    const found = await this.touch(key, ttlMs)
    return ttlMs > 0 ? this.read(key, (entry) => entry) : found
  }

  /** Deletes a key, even if its session has not been replicated here yet. Returns true if the key existed. */
  async delete(key: Key): Promise<boolean> {
    const handle = handleInAlias(key.name)
    if (handle === undefined) return this.change(key, (entry) => [entry !== undefined, DELETE])
    return (await this.keyspace.sessions.endHandle(handle, { reason: 'revoked' })).ended > 0
  }

  /**
   * Runs the commands of a transaction, in which deleting and then writing a key replaces its value instead of ending
   * its session. No other command of this connection may run meanwhile.
   */
  async transact<R>(commands: () => Promise<R>): Promise<R> {
    const transaction = new DeferredDeletions(this.#sessions)
    this.#transaction = transaction
    const result = await commands().finally(() => {
      this.#transaction = undefined
    })
    await this.deleteAll(transaction.deleted)
    return result
  }

  /** Deletes the keys, and returns how many of them existed. */
  async deleteAll(keys: readonly Key[]): Promise<number> {
    const remaining = [...new Map(keys.map((key) => [key.id, key])).values()]
    let deletedCount = 0
    while (remaining.length > 0) {
      const existed = await Promise.all(remaining.splice(0, DELETE_BATCH_SIZE).map((key) => this.delete(key)))
      deletedCount += existed.filter(Boolean).length
    }
    return deletedCount
  }

  /** Deletes all keys of a database, or of all databases if `db` is undefined. */
  async flush(db: number | undefined): Promise<void> {
    await this.keyspace.listing.flush(db)
    this.#sessions.forgetReads()
  }

  close(): void {
    this.#sessions.forgetReads()
  }
}
