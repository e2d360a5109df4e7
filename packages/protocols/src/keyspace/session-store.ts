/**
 * Stores ordinary keys as sessions, for one connection. It translates a command's change into session calls, merges a
 * write against the connection's last read, and drops late writes, which would undo a logout:
 *
 * 1. A web request reads a key.
 * 2. A logout deletes the key.
 * 3. The request saves its copy. This write is late.
 */
import {
  addContext,
  andThen,
  type Data,
  type Duration,
  exactDuration,
  isPlainObject,
  isSojournError,
  isThenable,
  type Lifetimes,
  longestLifetimeMs,
  type MaybePromise,
  needsLongerLife,
  rejectOnThrow,
  SojournError,
  sameValue,
} from '@sojourn/core/internal'
import {
  type EntryStore,
  FOREVER,
  type Key,
  type KeyChange,
  type KeyEntry,
  type KeyWrite,
  type LookupPurpose,
} from './entry.js'
import type { Keyspace } from './keyspace.js'
import type { ConnectionReads } from './reads.js'
import type { RecentWrites } from './recent-writes.js'
import type { KeySession } from './sessions-of-keys.js'
import { type ByteString, decodeValue, type Hash, type StoredKey, toStored } from './values.js'

/** Thrown to abort an update, and always caught within this file. */
const OUTDATED = new Error('another server has changed the key')

/**
 * Memcached's flags say how to decode the value, so in a merge between regions both must come from the same write.
 * Returns a merge base against which both count as changed: an unchanged one is set to null. One that really changed
 * keeps its base value, or the write would be reported as a conflict.
 */
const baseCouplingFlags = (read: StoredKey, next: StoredKey) => ({
  ...read,
  flags: read.flags === next.flags ? null : read.flags,
  value: sameValue(read.value, next.value) ? null : read.value,
})

/** An entry that computes its properties on demand, because most commands need only one of them. */
class SessionEntry implements KeyEntry {
  readonly session: KeySession
  readonly handle: string
  readonly #lifetimes: Lifetimes

  constructor(session: KeySession, lifetimes: Lifetimes) {
    this.session = session
    this.handle = session.handle
    this.#lifetimes = lifetimes
  }

  get value(): ByteString | Hash {
    return decodeValue(this.session.data)
  }

  get flags() {
    return this.session.data.flags
  }

  /** Capped at the idle timeout: a renewal adds some slack, but clients expect at most the TTL that they set. */
  get ttlMs(): number {
    const { idleTimeoutMs = FOREVER, livesForMs = FOREVER } = this.session
    const lifetimes = this.#lifetimes
    const hasNoExpiry = idleTimeoutMs === lifetimes.maxLifetimeMs || idleTimeoutMs >= longestLifetimeMs(lifetimes)
    return hasNoExpiry ? FOREVER : Math.max(1, Math.round(Math.min(idleTimeoutMs, livesForMs)))
  }

  get version(): string {
    return `${this.handle} ${this.session.written}`
  }
}

/** Makes `draft` equal to `next`. Nested objects are edited in place, so that concurrent edits of them still merge. */
const overwrite = (draft: Record<string, unknown>, next: Record<string, unknown>): void => {
  for (const name of Object.keys(draft)) if (!Object.hasOwn(next, name)) delete draft[name]
  for (const [name, value] of Object.entries(next)) {
    const current = Object.hasOwn(draft, name) ? draft[name] : undefined
    if (isPlainObject(current) && isPlainObject(value)) overwrite(current, value)
    else Object.defineProperty(draft, name, { value, enumerable: true, writable: true, configurable: true })
  }
}

export class SessionEntryStore implements EntryStore<SessionEntry> {
  readonly #keyspace: Keyspace
  readonly #recentWrites: RecentWrites
  readonly #onAskingPeers: (key: Key) => void
  readonly #connectionReads: ConnectionReads = new Map()

  constructor(keyspace: Keyspace, recentWrites: RecentWrites, onAskingPeers: (key: Key) => void) {
    this.#keyspace = keyspace
    this.#recentWrites = recentWrites
    this.#onAskingPeers = onAskingPeers
  }

  find(key: Key, purpose: LookupPurpose): MaybePromise<SessionEntry | undefined> {
    const { sessionsOfKeys, reads, lifetimes } = this.#keyspace
    const found = purpose === 'change' ? sessionsOfKeys.find(key) : sessionsOfKeys.findForRead(key, this.#onAskingPeers)
    return andThen(found, (session) => {
      const entry = session && new SessionEntry(session, lifetimes)
      if (entry && purpose === 'read') this.#rememberRead(key, entry)
      else if (purpose !== 'change') reads.observeSession(this.#connectionReads, key.id, entry?.handle)
      return entry
    })
  }

  apply(key: Key, entry: SessionEntry | undefined, change: KeyChange): MaybePromise<boolean> {
    if (change.kind === 'delete') return this.#delete(key, entry)
    if (change.kind === 'expire') return this.#renew(entry!, change.ttlMs)
    const { reads, sessionsOfKeys } = this.#keyspace
    const read = reads.lastRead(this.#connectionReads, key.id)
    if (read === undefined) return this.#set(key, entry, change, undefined)
    const { handle, fields } = read
    read.fields = undefined
    if (handle === entry?.handle) return this.#set(key, entry, change, change.isWhole ? undefined : fields)
    // The connection read a different session of this key. If that one was deleted, the write is late.
    return andThen(change.kind === 'save' && sessionsOfKeys.wasDeleted(handle), (isLate) => {
      if (isLate) return this.#dropLateWrite()
      reads.observeSession(this.#connectionReads, key.id, undefined)
      return this.#set(key, entry, change, undefined)
    })
  }

  forgetReads(): void {
    for (const read of this.#connectionReads.values()) this.#keyspace.reads.forget(read)
  }

  #rememberRead({ id, name }: Key, entry: SessionEntry): void {
    const { reads, isUnpooled } = this.#keyspace
    if (!isUnpooled(name)) return
    const { handle, session, value } = entry
    reads.add(this.#connectionReads, id, {
      handle,
      fields: session.data.fields,
      textBytes: typeof value === 'string' ? value.length : 0,
    })
  }

  /** @param base the fields as the web request read them, against which the write is merged */
  #set(key: Key, entry: SessionEntry | undefined, write: KeyWrite, base: Data | undefined): MaybePromise<boolean> {
    // Several libraries save on every request, even if nothing has changed. That needs only a renewal.
    const isUnchanged =
      write.kind === 'save' && entry?.value === write.value && (entry.flags ?? 0) === (write.flags ?? 0)
    if (isUnchanged && write.ttlMs !== undefined)
      return andThen(this.#renew(entry, write.ttlMs), (isLive) => isLive || this.#dropIfDeleted(entry))
    const store = () => this.#write(key, entry, write, base, this.#keyspace.isMerged(key.name))
    // Only a renewal can prolong a session, so one comes first.
    return entry && this.#outlasts(write.ttlMs, entry) ? andThen(this.#renew(entry, write.ttlMs!), store) : store()
  }

  /** True if the key's session needs a longer lifetime for this time to live. */
  #outlasts(ttlMs: number | undefined, { session }: SessionEntry): boolean {
    if (ttlMs === undefined || ttlMs === FOREVER) return false
    return needsLongerLife(this.#keyspace.lifetimes, session, ttlMs, this.#keyspace.now())
  }

  #renew(entry: SessionEntry, ttlMs: number): MaybePromise<boolean> {
    const { session } = entry
    const options = addContext({ idleTimeout: this.#toIdleTimeout(ttlMs) }, { readAt: session.written })
    if (this.#outlasts(ttlMs, entry)) addContext(options, { prolongs: true })
    const touched = this.#keyspace.sessions.touchNow(session.id, options)
    return andThen(touched, (renewed) => {
      if (renewed) this.#recentWrites.add(renewed.id)
      return renewed !== undefined
    })
  }

  async #delete(key: Key, entry: SessionEntry | undefined): Promise<boolean> {
    const wasLive = await this.#keyspace.sessionsOfKeys.end(key)
    this.#keyspace.reads.observeSession(this.#connectionReads, key.id, undefined)
    this.#recentWrites.add(entry?.session.id ?? key.id)
    return wasLive || entry === undefined
  }

  /** Drops a late write. The client still sees success, as if the write had arrived just before the logout. */
  #dropLateWrite(): true {
    this.#keyspace.onDropped()
    return true
  }

  /** Handles a session that vanished during a write. If it merely expired, returns false so the write is retried. */
  async #dropIfDeleted({ handle }: KeyEntry): Promise<boolean> {
    return (await this.#keyspace.sessionsOfKeys.wasDeleted(handle)) && this.#dropLateWrite()
  }

  /** Creates or replaces the session. If the store rejects the value as fields, retries it as one opaque value. */
  #write(
    key: Key,
    entry: SessionEntry | undefined,
    write: KeyWrite,
    base: Data | undefined,
    isMerged: boolean,
  ): MaybePromise<boolean> {
    const next = toStored(write, this.#keyspace.listing.labelOf(key), isMerged)
    const pendingWrite = rejectOnThrow<KeySession | boolean>(() =>
      entry === undefined ? this.#create(key, next, write) : this.#replace(entry.session, next, write, base),
    )
    const onWritten = (result: KeySession | boolean) => {
      if (typeof result === 'boolean') return result
      this.#recentWrites.addChange(key, result, write.value)
      return true
    }
    if (!isThenable(pendingWrite)) return onWritten(pendingWrite)
    return pendingWrite.then(onWritten, async (error: unknown) => {
      if (error === OUTDATED) return false
      if (isSojournError(error, 'SESSION_NOT_FOUND')) return write.kind === 'save' && this.#dropIfDeleted(entry!)
      const mayFitUnsplit = isSojournError(error, 'SESSION_TOO_LARGE') || isSojournError(error, 'INVALID_DATA')
      if (next.fields && mayFitUnsplit) return this.#write(key, entry, write, base, false)
      throw error
    })
  }

  async #create(key: Key, next: StoredKey, { kind, ttlMs = FOREVER }: KeyWrite): Promise<KeySession | boolean> {
    const created = await this.#keyspace.sessionsOfKeys.create(key, next, this.#toIdleTimeout(ttlMs))
    if (created === 'live') return false
    if (created !== 'ended') return created
    if (kind === 'save') return this.#dropLateWrite()
    throw new SojournError('SESSION_EXISTS', 'the key was deleted, and cannot be used again (keyspace.final)')
  }

  #replace(
    { id, data, written }: KeySession,
    next: StoredKey,
    { kind, ttlMs }: KeyWrite,
    base: Data | undefined,
  ): MaybePromise<KeySession> {
    const { sessions } = this.#keyspace
    const touch = ttlMs !== undefined
    const idleTimeout = touch ? this.#toIdleTimeout(ttlMs) : undefined
    if (kind === 'save') {
      // With the connection's read as the base, only the fields that the client has changed are written.
      const fields = next.fields && data.fields && base
      const mergeBase = fields ? { ...data, fields } : data
      const options = {
        touch,
        idleTimeout,
        base: next.flags === undefined ? mergeBase : baseCouplingFlags(mergeBase, next),
      }
      return sessions.replaceNow(id, next, addContext(options, { readAt: written }))
    }
    const swap = (draft: StoredKey) => {
      if (!sameValue(draft, data)) throw OUTDATED
      overwrite(draft, next)
    }
    return sessions.update(id, swap, { touch, idleTimeout })
  }

  /** `session.maxLifetime` stands for a key without expiry, so no time to live may equal it. */
  #toIdleTimeout(ttlMs: number): Duration {
    const { lifetimes } = this.#keyspace
    if (ttlMs === FOREVER) return exactDuration(lifetimes.maxLifetimeMs)
    return exactDuration(
      Math.min(ttlMs === lifetimes.maxLifetimeMs ? ttlMs - 1 : ttlMs, longestLifetimeMs(lifetimes) - 1),
    )
  }
}
