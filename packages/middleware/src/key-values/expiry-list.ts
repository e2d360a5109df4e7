/**
 * A key that holds names with their times of expiry, such as the tokens of a user's logins. Each entry is a field, so
 * concurrent changes merge in all regions. A long list takes several sessions, its *pages*.
 *
 * A page is never ended, because that would drop an entry which another region is adding. For the same reason, every
 * page lasts for a whole maximum lifetime, even if its entries need less.
 */
import {
  awaitOwnWrite,
  exactDuration,
  isSojournError,
  KEY_EXPIRY_FIELD,
  longestLifetimeMs,
  SojournError,
} from '@sojourn/core/internal'
import { ignoring, mayHavePeers } from '../source/store-calls.js'
import { isFromEarlierVersion, LIFETIME_TOLERANCE_MS, type SessionsOfKey } from './key-sessions.js'
import type { ValueSession } from './stored-value.js'

/** This many tokens take under half of the default `limits.maxSessionBytes`, which leaves room for merges. */
const MAX_PAGE_ENTRIES = 4_000
/** The entries that one call adds. They fit into an empty page of 16 kB. */
const MAX_ADDED_ENTRIES = 250
/** The most new pages that one write tries. It may need several, because concurrent writers can fill a page first. */
const MAX_NEW_PAGES = 3
/** A store of version 0.4 has a page for each login. If a list has more such pages than this, the next write merges them. */
const MAX_EARLIER_PAGES = 4
const EMPTY_PAGE = { fields: {}, [KEY_EXPIRY_FIELD]: null }

/** Names, each with its expiry in milliseconds since the epoch. */
export type Entries = ReadonlyMap<string, number>
export type IsRemoved = (name: string, expiresAt: number) => boolean
type ListedName = readonly [name: string, expiresAt: number]

const entriesIn = ({ data }: ValueSession): ListedName[] => Object.entries(data.fields ?? {}) as ListedName[]

const lastExpiryOf = (entries: readonly ListedName[]): number => Math.max(...entries.map(([, expiresAt]) => expiresAt))

/** A list as it was read. Read it again after a change. */
export class ExpiryList {
  /** The entries that have not expired. If a name was added twice, the later expiry counts. */
  readonly entries = new Map<string, number>()
  readonly #key: SessionsOfKey
  readonly #readAt: number
  /** The latest known state of each page, by its id. */
  readonly #pages: Map<string, ValueSession>

  constructor(key: SessionsOfKey, pages: readonly ValueSession[]) {
    this.#key = key
    this.#readAt = key.now
    this.#pages = new Map(pages.map((page) => [page.id, page]))
    for (const page of pages)
      for (const [name, expiresAt] of entriesIn(page))
        if (this.isExtendedBy(name, expiresAt)) this.entries.set(name, expiresAt)
  }

  /** Returns true if an entry is new, or expires later than the stored one. */
  isExtendedBy(name: string, expiresAt: number): boolean {
    return expiresAt > (this.entries.get(name) ?? this.#readAt)
  }

  /** Adds or extends entries, and then removes the given ones and those that have expired. */
  async change(added: Entries, isRemoved: IsRemoved = () => false): Promise<void> {
    const earlierPages = [...this.#pages.values()].filter(isFromEarlierVersion)
    const movedPages = earlierPages.length > MAX_EARLIER_PAGES ? earlierPages : []
    const moved = movedPages.flatMap(entriesIn).filter(([name, expiresAt]) => this.entries.get(name) === expiresAt)
    for (const { id } of movedPages) this.#pages.delete(id)
    const written = [...new Map([...moved, ...added])]
    while (written.length > 0) await this.#add(written.splice(0, MAX_ADDED_ENTRIES))
    await this.#key.discard(movedPages)
    const isObsolete = ([name, expiresAt]: ListedName) => expiresAt <= this.#readAt || isRemoved(name, expiresAt)
    for (const page of this.#pages.values()) await this.#remove(page, entriesIn(page).filter(isObsolete))
  }

  async #add(entries: readonly ListedName[]): Promise<void> {
    const key = this.#key
    for (const page of this.#pages.values()) if (await this.#addTo(page, entries)) return
    for (let opened = 0; opened < MAX_NEW_PAGES; opened++) {
      const page = await key.openShared(EMPTY_PAGE, this.#lifeMsFor(entries), [...this.#pages.values()])
      this.#pages.set(page.id, page)
      if (await this.#addTo(page, entries)) return
    }
    throw new SojournError('SESSION_TOO_LARGE', "a user's list of logins fits no session. Raise limits.maxSessionBytes")
  }

  /** Returns the idle timeout of a page with these entries. */
  #lifeMsFor(entries: readonly ListedName[]): number {
    const lifetimes = this.#key.sessions.lifetimes()
    const isLong = lastExpiryOf(entries) - this.#readAt > lifetimes.maxLifetimeMs
    return isLong ? longestLifetimeMs(lifetimes) : lifetimes.maxLifetimeMs
  }

  /** Returns false if the page is full, has gone, or cannot live as long as the entries. */
  async #addTo(page: ValueSession, entries: readonly ListedName[]): Promise<boolean> {
    const key = this.#key
    if (isFromEarlierVersion(page) || Object.keys(page.data.fields ?? {}).length >= MAX_PAGE_ENTRIES) return false
    const lifeMs = this.#lifeMsFor([...entriesIn(page), ...entries])
    const neededUntil = Math.min(lastExpiryOf(entries), this.#readAt + lifeMs - LIFETIME_TOLERANCE_MS)
    if (page.expiresAt < neededUntil && !(await key.prolong(page, EMPTY_PAGE, lifeMs))) return false
    try {
      const written = await key.sessions.update(
        page.id,
        { fields: Object.fromEntries(entries) },
        { idleTimeout: exactDuration(lifeMs) },
      )
      this.#pages.set(page.id, written)
      if (mayHavePeers(key.sessions)) await awaitOwnWrite(key.sessions, written)
      return true
    } catch (error) {
      if (isSojournError(error, 'SESSION_NOT_FOUND') || isSojournError(error, 'SESSION_TOO_LARGE')) return false
      throw error
    }
  }

  async #remove({ id }: ValueSession, entries: readonly ListedName[]): Promise<void> {
    if (entries.length === 0) return
    const fields = Object.fromEntries(entries.map(([name]) => [name, null]))
    await this.#key.sessions.update(id, { fields }, { touch: false }).catch(ignoring('SESSION_NOT_FOUND'))
  }
}
