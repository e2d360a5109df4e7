/**
 * Implements `syncWith`, which keeps an app's previous store current while old and new instances run together.
 *
 * It stands between `SojournStore` and the region, so requests log users in and out as they always do. A write goes to
 * the previous store's *entry* first, and then to Sojourn's *copy*, whole. A read asks both in the opposite order, and
 * brings the stale one up to date. So a write that is cut off in the middle is completed by the next read.
 *
 * Merging in Sojourn first and copying the result would not work: two such writes can reach the entry in the wrong
 * order, and old instances would build on the outdated one.
 */
import {
  andThen,
  type Clock,
  type CreateOptions,
  type Data,
  type EndOptions,
  isSojournError,
  isUnreadableRecord,
  type ReplaceOptions,
  type SaveOptions,
  type Session,
  sameInOrder,
  sessionNotFound,
  type WholeSave,
} from '@sojourn/core/internal'
import { idleTimeoutOf } from '../adoption/adoption.js'
import { createCopy, isUnstorable, keptWithEntry, overwriteCopy } from '../adoption/entry-writes.js'
import { formerSessionOf } from '../adoption/former-entry.js'
import { PreviousStore, type SyncedStore } from '../adoption/previous-store.js'
import {
  checksumOf,
  emptiedCopy,
  isAttached,
  isEmptied,
  isEntryAhead,
  markerOf,
  versionOfEntry,
  withMarker,
} from '../adoption/sync-markers.js'
import type { TypedValue } from '../adoption/typed-values.js'
import { boundToUser, type LoginOptions, loginIn } from '../logins/logins.js'
import type { SessionsSource } from '../source/opening.js'
import { getSession, type Sessions, withFallback } from '../source/store-calls.js'
import { EntryTypes } from './entry-types.js'
import { dataOfEntry } from './snapshot.js'

/** The events that one process has seen since it started, with `syncWith`. */
export interface SyncCounts {
  /** Sessions that only the previous store had. */
  adopted: number
  /** Sessions that an old instance had changed. */
  changed: number
  /** Sessions that were gone from the previous store, as after a logout at an old instance. */
  removed: number
  /** Failed calls of the previous store, and sessions that Sojourn could not store. */
  failed: number
}

/** The part of a source that a store uses. */
export type StoreSource = Pick<SessionsSource, 'get' | 'store'>

type SyncSettings = LoginOptions & { readonly clock: Clock; readonly adoptTimeout: number }

/**
 * A read starts over if another request changes its session meanwhile, up to this many attempts. The last attempt
 * overwrites the copy anyway.
 */
const MAX_READ_ATTEMPTS = 4

export class StoreSync implements StoreSource {
  readonly counts: SyncCounts = { adopted: 0, changed: 0, removed: 0, failed: 0 }
  readonly previous: PreviousStore
  readonly types = new EntryTypes()
  readonly #source: StoreSource
  readonly #settings: SyncSettings
  /** The region or client, with the calls that must reach both stores replaced. */
  readonly #syncedSessions: Sessions

  constructor(source: StoreSource, store: SyncedStore, settings: SyncSettings) {
    this.#source = source
    this.#settings = settings
    this.previous = new PreviousStore('syncWith', store, settings.clock, settings.adoptTimeout, this.counts)
    const calls = {
      get: (id: string) => this.#read(id),
      create: this.#create.bind(this),
      replace: this.#replace.bind(this),
      save: (id: string, { base, next }: WholeSave, options: SaveOptions) =>
        this.#replace(id, next, { ...options, base }),
      end: this.#end.bind(this),
      // The synchronous variant would bypass the previous store.
      getNow: undefined,
    }
    this.#syncedSessions = new Proxy({} as Sessions, {
      get: (_, name) => {
        if (Object.hasOwn(calls, name)) return Reflect.get(calls, name)
        const member = Reflect.get(this.#sessions, name)
        return typeof member === 'function' ? member.bind(this.#sessions) : member
      },
    })
  }

  readonly get = () => andThen(this.#source.get(), () => this.#syncedSessions)

  get store(): Sessions | undefined {
    return this.#source.store && this.#syncedSessions
  }

  get #sessions(): Sessions {
    return this.#source.store!
  }

  /** Reads the session of a cookie. An old instance may have logged its user in without changing the id. */
  async find(id: string): Promise<Session | undefined> {
    const found = await this.#read(id)
    const bound = found && (await boundToUser(found, this.#syncedSessions, this.#settings))
    return this.types.remember(bound, this.types.of(id, found))
  }

  /** Renews the entry of a session that a request has not changed. */
  touchEntry(found: Session, data: Data): Promise<void> {
    return this.previous.touch(found.id, data, this.types.of(found.id, found))
  }

  /** Returns the session, once both stores agree about it. */
  async #read(id: string, attempt = 1): Promise<Session | undefined> {
    const isLastAttempt = attempt === MAX_READ_ATTEMPTS
    this.previous.announceTo(this.#sessions)
    const found = await getSession(this.#sessions, id)
    const { stored, typedValues } = await this.previous.get(id)
    const entry = stored && dataOfEntry(stored)
    try {
      const copy = found ?? (entry && (await this.#adopt(id, entry)))
      return copy && this.types.remember(await this.#reconcile(copy, entry, typedValues, isLastAttempt), typedValues)
    } catch (error) {
      if (isUnstorable(error)) return this.previous.skip(error)
      if (isLastAttempt || !isOvertaken(error)) throw error
      return this.#read(id, attempt + 1)
    }
  }

  /** Copies an entry that has no live copy. If its session has ended in Sojourn, the entry is deleted instead. */
  async #adopt(id: string, entry: Data): Promise<Session | undefined> {
    const options = { id, idleTimeout: this.#idleTimeoutOf(id, entry), ...loginIn(entry, this.#settings) }
    try {
      const copy = await createCopy(this.#sessions, this.#marked(entry), options)
      this.counts.adopted++
      return copy
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS') || error.state === 'live') throw error
      await this.previous.destroy(id)
      return undefined
    }
  }

  /** Brings the stale store up to date. Returns undefined if the entry is gone. */
  async #reconcile(
    copy: Session,
    entry: Data | undefined,
    typedValues: readonly TypedValue[],
    isForced: boolean,
  ): Promise<Session | undefined> {
    const { id, data } = copy
    const marker = markerOf(data)
    const version = entry && versionOfEntry(entry)
    const target = isForced ? { id } : copy
    if (!entry && isAttached(marker)) {
      if (isEmptied(marker)) return undefined
      const now = Math.floor(this.#settings.clock.now())
      await overwriteCopy(
        this.#sessions,
        target,
        emptiedCopy(marker, now),
        Math.max(1, Math.ceil(copy.expiresAt - now)),
      )
      this.counts.removed++
      return undefined
    }
    if (version && isEntryAhead(marker, version)) {
      const idleTimeout = this.#idleTimeoutOf(id, entry)
      const followed = await overwriteCopy(this.#sessions, target, this.#marked(entry), idleTimeout)
      if (version.tag === undefined) this.counts.changed++
      return followed
    }
    const checksum = checksumOf(data)
    if (isAttached(marker) && checksum === version?.checksum && checksum === marker.sojournChecksum) return copy
    // An instance without `syncWith`, or a call of the session API, has used only the copy.
    if (checksum === version?.checksum) await this.previous.touch(id, data, typedValues)
    else await this.previous.set(id, data, 'repair', typedValues)
    return this.#attach(id, data)
  }

  /**
   * Stores a new session. Unlike other writes, this goes to Sojourn first, so a session that Sojourn refuses leaves no
   * entry behind. That order is safe because no other request knows the id yet. The copy is marked as attached only
   * once the entry exists. Otherwise, `sojourn import` could take the missing entry for a logout.
   */
  async #create(data: Data, options: CreateOptions): Promise<Session> {
    const detached = withMarker(data)
    const { id } = await this.#sessions.create(detached, keptWithEntry(options, detached))
    const typedValues = this.types.of(id)
    await this.previous.set(id, data, 'save', typedValues)
    return this.types.remember(await this.#attach(id, data), typedValues)
  }

  /** Records that the entry has this data. It changes only the marker, and so undoes no concurrent write. */
  #attach(id: string, data: Data): Promise<Session> {
    return this.#sessions.update(id, { cookie: markerOf(this.#marked(data)) }, { touch: false, write: 'local' })
  }

  /** Saves a session whole, as old instances do. It reads first, so that the save cannot undo a logout. */
  async #replace(id: string, data: Data, { base, idleTimeout }: ReplaceOptions): Promise<Session> {
    const current = await this.#read(id)
    if (current === undefined) throw sessionNotFound()
    const typedValues = this.types.of(id, current)
    // A save without changes, as with `resave`, only renews the session. The entry is still saved, because a store's
    // `touch` may do nothing, as with `disableTouch`.
    if (sameInOrder(data, base)) {
      await this.previous.set(id, current.data, 'repair', typedValues)
      const renewed = await this.#sessions.touch(id, { idleTimeout })
      if (!renewed) await this.previous.destroy(id)
      return this.types.remember(renewed ?? current, typedValues)
    }
    await this.previous.set(id, data, 'save', typedValues)
    try {
      return this.types.remember(await this.#sessions.replace(id, this.#marked(data), { idleTimeout }), typedValues)
    } catch (error) {
      if (isSojournError(error, 'SESSION_NOT_FOUND')) await this.previous.destroy(id)
      else if (isUnstorable(error)) await this.previous.set(id, current.data, 'repair', typedValues)
      throw error
    }
  }

  /**
   * Ends a session in both stores. If it has an entry, a read first copies that to Sojourn, which records the end only
   * of a session that it has.
   */
  async #end(id: string, options: EndOptions): Promise<boolean> {
    if ((await this.previous.get(id)).stored) await withFallback(this.#read(id), isUnreadableRecord)
    // After a login has copied this session, end it in Sojourn before deleting its entry. Otherwise, a concurrent read
    // could take the missing entry for a logout, which would undo a step-up.
    if (options.reason === 'rotated') return this.#sessions.end(id, options).finally(() => this.previous.destroy(id))
    await this.previous.destroy(id)
    return this.#sessions.end(id, options)
  }

  #marked(data: Data): Data {
    return withMarker(data, Math.floor(this.#settings.clock.now()), this.previous.name)
  }

  /** Returns the idle timeout that an entry's cookie asks for. A fixed end that has passed gives the shortest one. */
  #idleTimeoutOf(id: string, entry: Data): number | undefined {
    const idleTimeoutMs = idleTimeoutOf(formerSessionOf(id, entry), this.#settings.clock.now())
    return idleTimeoutMs === undefined ? undefined : Math.max(1, Math.ceil(idleTimeoutMs))
  }
}

/** Returns true if another request has created, changed or ended the copy since it was read. */
const isOvertaken = (error: unknown): boolean =>
  isSojournError(error) && ['SESSION_EXISTS', 'SESSION_CHANGED', 'SESSION_NOT_FOUND'].includes(error.code)
