/**
 * Maps a key to its successive sessions. A Redis key can be set again after it was deleted, but the id
 * of an ended session cannot be reused:
 *
 * 1. The first `SET k` creates a session with the id `key:0:k`, and `DEL k` ends it for good.
 * 2. The next `SET k` creates a session with the id `RANDOM:key:0:k`.
 * 3. To be found again, that session is stored like a user's login: its subject is a hash of the key, and its `device`
 *    is the random part.
 *
 * Finding every key by its subject would make each read ask all shards. Numbered sessions would not work, because
 * purged records leave holes. And if a deletion only emptied the data, a concurrent write would win over a logout.
 */
import {
  ASK_PEERS_FOR_WRITE,
  andThen,
  type Clock,
  type Duration,
  isSojournError,
  KEY_SUBJECT,
  type MaybePromise,
  type Random,
  type Session,
  type SessionApi,
  SKIP_PEERS,
  type SyncSessionCalls,
  sessionKey,
} from '@sojourn/core/internal'
import { DELETE, type EntryStore, type Key } from './entry.js'
import type { Matcher } from './glob.js'
import type { AskKeyOwner } from './owners.js'
import type { StoredKey } from './values.js'

export type KeySessions = SessionApi & SyncSessionCalls
export type KeySession = Session<StoredKey> & { readonly idleTimeoutMs?: number | undefined }

const RANDOM_PART_BYTES = 12
const LOCK_TTL_MS = 10_000
const LOCK_RETRY_MS = 50

const subjectOf = ({ id }: Key): string => KEY_SUBJECT + sessionKey(id)

interface SessionsOfKeysOptions {
  readonly askOwner: AskKeyOwner
  /** Matches the keys that cannot be set again after they were deleted (`keyspace.final`). */
  readonly isFinal: Matcher
  readonly locks: EntryStore
  readonly random: Random
  readonly clock: Clock
}

export class SessionsOfKeys {
  readonly #sessions: KeySessions
  readonly #options: SessionsOfKeysOptions

  constructor(sessions: KeySessions, options: SessionsOfKeysOptions) {
    this.#sessions = sessions
    this.#options = options
  }

  /** Returns the key's live session in this region, if any. */
  find(key: Key): MaybePromise<KeySession | undefined> {
    return andThen(
      this.#sessions.getNow<StoredKey>(key.id, SKIP_PEERS),
      (first) => first ?? this.#findLaterSession(key),
    )
  }

  /**
   * Like {@link find}, but asks the peers about a missing key. Its write has not waited for this region if its own has
   * `consistency.write: local`. A peer that stays silent causes no error.
   */
  findForRead(key: Key, onAskingPeers: (key: Key) => void): MaybePromise<KeySession | undefined> {
    return andThen(this.find(key), (session) => {
      if (session) return session
      onAskingPeers(key)
      return this.#sessions.getNow<StoredKey>(key.id, ASK_PEERS_FOR_WRITE)
    })
  }

  /** Returns the ids of the key's live sessions after the first one, with the newest last. */
  async #laterSessionIds(key: Key): Promise<string[]> {
    const ids: string[] = []
    for await (const { device } of this.#sessions.sessionsOf(subjectOf(key))) ids.push(`${device}:${key.id}`)
    return ids
  }

  async #findLaterSession(key: Key): Promise<KeySession | undefined> {
    const ids = await this.#laterSessionIds(key)
    const newest = ids.pop()
    // If regions reused the key concurrently, end the older sessions, or they would reappear when the newest ends.
    for (const id of ids) await this.#sessions.end(id, { reason: 'displaced', write: 'local' })
    return newest === undefined ? undefined : this.#sessions.getNow<StoredKey>(newest)
  }

  /**
   * Creates the key's next session. Returns 'live' if another server has created one or is about to, and 'ended' if the
   * key was deleted and may not be set again.
   */
  async create(key: Key, data: StoredKey, idleTimeout: Duration): Promise<KeySession | 'live' | 'ended'> {
    try {
      return await this.#sessions.create(data, { id: key.id, idleTimeout })
    } catch (error) {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
      if (error.state === 'live') return 'live'
      if (error.state === 'ended' && this.#options.isFinal(key.name)) return 'ended'
    }
    return this.#createLaterSession(key, data, idleTimeout)
  }

  /** Takes a lock, because servers of one region that reuse a key concurrently would each create a session. */
  async #createLaterSession(key: Key, data: StoredKey, idleTimeout: Duration): Promise<KeySession | 'live'> {
    const { locks, random, clock } = this.#options
    const subject = subjectOf(key)
    const lockKey = { ...key, id: subject }
    const device = Buffer.from(random.bytes(RANDOM_PART_BYTES)).toString('base64url')
    if (!(await locks.apply(lockKey, undefined, { kind: 'swap', value: device, ttlMs: LOCK_TTL_MS })))
      return new Promise((resolve) => clock.after(LOCK_RETRY_MS, () => resolve('live')))
    try {
      if ((await this.#laterSessionIds(key)).length > 0) return 'live'
      return await this.#sessions.create(data, { id: `${device}:${key.id}`, subject, device, idleTimeout })
    } finally {
      const currentLock = await locks.find(lockKey, 'change')
      if (currentLock?.value === device) await locks.apply(lockKey, currentLock, DELETE)
    }
  }

  /** Ends all sessions of a key, including those not yet replicated here. Returns true if one was live here. */
  async end(key: Key): Promise<boolean> {
    const laterIds = await this.#laterSessionIds(key)
    if (laterIds.length > 0 && this.#options.isFinal(key.name)) await this.#restoreFirstSession(key)
    // Start all ends together, so that an unmet quorum for one does not prevent the others.
    const ends = Promise.all([key.id, ...laterIds].map((id) => this.#sessions.end(id)))
    const [wasFirstLive] = await ends.catch(() => [])
    // Another region may have a later session that is unknown here. Ending the subject reaches that one too.
    const mayBeReused =
      laterIds.length > 0 ||
      (!wasFirstLive &&
        (await this.#options.askOwner({ call: 'inspect', handle: sessionKey(key.id) })).state !== 'unknown')
    if (mayBeReused) await this.#sessions.endSubject(subjectOf(key))
    return (await ends).includes(true)
  }

  /**
   * Recreates the first session if it has expired and was purged. Only the end of that session stops a `keyspace.final`
   * key from being set again, so there must be a session to end.
   */
  async #restoreFirstSession({ id }: Key): Promise<void> {
    await this.#sessions.create({ value: '' }, { id, write: 'local' }).catch((error: unknown) => {
      if (!isSojournError(error, 'SESSION_EXISTS')) throw error
    })
  }

  async hasEnded(handle: string): Promise<boolean> {
    return (await this.#options.askOwner({ call: 'inspect', handle })).state === 'ended'
  }

  /** Returns false if the session merely expired, or was displaced by another region's session for the same key. */
  async wasDeleted(handle: string): Promise<boolean> {
    const { state, cause } = await this.#options.askOwner({ call: 'inspect', handle })
    return state === 'ended' && cause !== 'displaced'
  }
}
