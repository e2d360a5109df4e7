/**
 * Lists keys for `SCAN`, `KEYS` and `FLUSHDB`. Key names contain session ids and are never stored, so each key is
 * listed under an alias with its prefix and its session's handle (public name), such as `sess:sojourn-handle-3f9a…`.
 */
import { isHandle, type SessionApi, type StoredSession } from '@sojourn/core/internal'
import type { KeyspaceSettings } from '../options.js'
import type { Key } from './entry.js'
import { type ByteString, bytesOf, type ListingLabel, type StoredKey } from './values.js'

/** The default prefixes of session libraries. Only known prefixes are stored, as any other part could be an id. */
const DEFAULT_PREFIXES = [
  'sess:',
  'session:',
  'scs:session:',
  'rack:session:',
  'spring:session:sessions:',
  'PHPREDIS_SESSION:',
  'memc.sess.key.',
  ':1:django.contrib.sessions.cache',
]

const ALIAS_MARKER = 'sojourn-handle-'
const HANDLE_CHARS = 32
/** A cursor is this many hex digits of the next handle, so any server can continue a scan. It fits into a double. */
const CURSOR_CHARS = 12
const MAX_PAUSED_SCANS = 8
const MAX_PAGE_SESSIONS = 1_000

/** Returns the handle in an alias, or undefined if the name is not an alias. */
export const handleInAlias = (name: ByteString): string | undefined =>
  name.endsWith(ALIAS_MARKER, name.length - HANDLE_CHARS) && isHandle(name.slice(-HANDLE_CHARS))
    ? name.slice(-HANDLE_CHARS)
    : undefined

export interface ListedKey {
  readonly name: ByteString
  readonly handle: string
  readonly type: 'string' | 'hash'
}

interface ScanState {
  readonly sessions: AsyncIterator<StoredSession>
  next: IteratorResult<StoredSession>
}

export class Listing {
  readonly #sessions: SessionApi
  readonly #prefixes: readonly ByteString[]
  /** Unfinished scans by their cursor. Without them, each page would have to start over from the first session. */
  readonly #pausedScans = new Map<number, ScanState>()

  constructor(sessions: SessionApi, { prefixes }: KeyspaceSettings) {
    this.#sessions = sessions
    this.#prefixes = [...prefixes.map(bytesOf), ...DEFAULT_PREFIXES].sort((a, b) => b.length - a.length)
  }

  /** Returns the fields to store in a key's session, so that the key can be listed. */
  labelOf({ db, name }: Key): ListingLabel {
    const prefix = this.#prefixes.find((known) => name.startsWith(known))
    return prefix === undefined ? { $db: db } : { $db: db, prefix }
  }

  /**
   * Lists the keys among the next `count` sessions. As in Redis, a scan starts and ends with the cursor 0.
   * @param db undefined for all databases
   */
  async page(db: number | undefined, cursor: number, count: number): Promise<{ cursor: number; keys: ListedKey[] }> {
    const scan = this.#pausedScans.get(cursor) ?? (await this.#startScan())
    if (this.#pausedScans.get(cursor) === scan) this.#pausedScans.delete(cursor)
    const keys: ListedKey[] = []
    for (let remaining = Math.min(count, MAX_PAGE_SESSIONS); !scan.next.done; scan.next = await scan.sessions.next()) {
      const { handle, data } = scan.next.value
      const position = Number.parseInt(handle.slice(0, CURSOR_CHARS), 16)
      if (position < cursor) continue
      // A page may end only where the cursor would advance. Otherwise the scan would never finish.
      if (remaining-- <= 0 && position > cursor) {
        this.#pauseScan(position, scan)
        return { cursor: position, keys }
      }
      const { $db, hash, prefix = '' }: StoredKey = data
      if ($db !== undefined && $db === (db ?? $db))
        keys.push({ name: prefix + ALIAS_MARKER + handle, handle, type: hash ? 'hash' : 'string' })
    }
    return { cursor: 0, keys }
  }

  async *pages(db: number | undefined): AsyncGenerator<readonly ListedKey[]> {
    let cursor = 0
    do {
      const page = await this.page(db, cursor, MAX_PAGE_SESSIONS)
      yield page.keys
      cursor = page.cursor
    } while (cursor !== 0)
  }

  /** Ends the sessions of all keys. Sessions that were created through Sojourn's own API are kept. */
  async flush(db: number | undefined): Promise<void> {
    for await (const keys of this.pages(db))
      await Promise.all(keys.map(({ handle }) => this.#sessions.endHandle(handle, { reason: 'revoked' })))
  }

  async #startScan(): Promise<ScanState> {
    const sessions = this.#sessions.sessions()[Symbol.asyncIterator]()
    return { sessions, next: await sessions.next() }
  }

  #pauseScan(cursor: number, scan: ScanState): void {
    this.#closeScan(cursor)
    this.#pausedScans.set(cursor, scan)
    if (this.#pausedScans.size > MAX_PAUSED_SCANS) this.#closeScan(this.#pausedScans.keys().next().value!)
  }

  #closeScan(cursor: number): void {
    // Closing the iterator fails only if its shard is gone, and then there is nothing to release.
    this.#pausedScans
      .get(cursor)
      ?.sessions.return?.()
      .catch(() => {})
    this.#pausedScans.delete(cursor)
  }
}
