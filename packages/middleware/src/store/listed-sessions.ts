/**
 * The sessions that `store.all()`, `ids()` and `clear()` concern, and their ids.
 *
 * Apps ban a user by listing the store, and destroying that user's sessions. With connect-redis, they take the ids from
 * `session.id`, and with the memory store, from the keys of the result. Sojourn stores no ids. So a listed session gets
 * a *listed id*, which holds its handle and can only end it. The keys of our array are positions, which must not pass
 * for ids: a copy of a session under the id "0" would log in everybody who can send that cookie.
 */
import {
  hasHandleForm,
  isSojournError,
  refuseOption,
  type SessionApi,
  type SessionKey,
  type StoredSession,
  sessionKey,
} from '@sojourn/core/internal'
import type { SessionData } from 'express-session'
import { isKeyData } from '../key-values/stored-value.js'

const ID_PREFIX = 'sojourn-handle:'
const WHOLE_NUMBER = /^(?:0|[1-9]\d*)$/
/** A list is searched for the ids from 0 to its length, and for this many more. */
const EXTRA_NUMBERS = 1_000

/** How many sessions `clear` ends at a time. Each batch waits for the disk and for the linked regions. */
const ENDS_PER_BATCH = 512

const REMEDY =
  'To end a listed session, call destroy(session.id). To change sessions, list them with sessions() or sessionsOf() of the session API, and call updateHandle'

/**
 * Lists the sessions of browsers. The region may also hold the values of unstorage and Better Auth, and the keys of the
 * Redis and Memcached endpoints, which have `$db`.
 */
export async function* browserSessions(sessions: SessionApi, onProgress: () => void): AsyncIterable<StoredSession> {
  for await (const session of sessions.sessions()) {
    onProgress()
    if (!isKeyData(session.data) && !('$db' in session.data)) yield session
  }
}

/** @throws QUORUM_UNMET only after the last session, because each of those ends is stored here and will spread */
export const endBrowserSessions = async (sessions: SessionApi, onProgress: () => void): Promise<void> => {
  const batch: SessionKey[] = []
  let unmet: unknown
  const end = (handle: SessionKey) =>
    sessions.endHandle(handle, { reason: 'revoked' }).then(onProgress, (error: unknown) => {
      if (!isSojournError(error, 'QUORUM_UNMET')) throw error
      unmet = error
      onProgress()
    })
  const endBatch = () => Promise.all(batch.splice(0).map(end))
  for await (const { handle } of browserSessions(sessions, onProgress)) {
    batch.push(handle)
    if (batch.length === ENDS_PER_BATCH) await endBatch()
  }
  await endBatch()
  if (unmet) throw unmet
}

export const listedIdOf = (handle: SessionKey): string => ID_PREFIX + handle

/** Returns the handle in a listed id, or undefined for any other value. */
export const listedHandleOf = (sid: unknown): SessionKey | undefined => {
  const handle = typeof sid === 'string' && sid.startsWith(ID_PREFIX) ? sid.slice(ID_PREFIX.length) : ''
  return hasHandleForm(handle) ? handle : undefined
}

/** The id is no part of the data, unless the app assigns one. */
const defineListedId = (session: object, handle: SessionKey): void =>
  void Object.defineProperty(session, 'id', {
    configurable: true,
    get: () => listedIdOf(handle),
    set(value: unknown) {
      Object.defineProperty(this, 'id', { value, configurable: true, enumerable: true, writable: true })
    },
  })

const isNumber = (sid: unknown): boolean => typeof sid === 'string' && WHOLE_NUMBER.test(sid)

export class ListedSessions {
  /** The origin of each listed session, and of its `cookie` object, which a shallow copy shares. */
  readonly #origins = new WeakMap<object, { readonly position: string; readonly handle: SessionKey }>()
  #maxLength = 0
  /** True once the app is known to use numbers as ids. A number alone then says nothing. */
  #hasNumericIds = false

  /**
   * Builds the result of `all`.
   * @param isIdReserved true with express-session, where an app cannot have its own field `id`
   */
  async collect(
    sessions: AsyncIterable<readonly [SessionKey, SessionData]>,
    isIdReserved: boolean,
  ): Promise<SessionData[]> {
    const listed: SessionData[] = []
    const numberHandles = new Set(Array.from({ length: EXTRA_NUMBERS }, (_, number) => sessionKey(String(number))))
    for await (const [handle, session] of sessions) {
      const origin = { position: String(listed.length), handle }
      for (const part of [session, session.cookie])
        if (part && typeof part === 'object') this.#origins.set(part, origin)
      numberHandles.add(sessionKey(String(numberHandles.size)))
      listed.push(session)
    }
    // If the app keeps its user in the field `id`, a listed id would make a visitor look like a user.
    const isAppField = !isIdReserved && listed.some((session) => 'id' in session)
    for (const session of listed) {
      const { handle } = this.#origins.get(session)!
      this.#hasNumericIds ||= numberHandles.has(handle)
      if (!isAppField && !('id' in session)) defineListedId(session, handle)
    }
    this.#maxLength = Math.max(this.#maxLength, listed.length)
    return listed
  }

  /** Records an id that is certainly the app's own. */
  noteId(sid: string): void {
    this.#hasNumericIds ||= isNumber(sid)
  }

  mayBePosition(sid: string): boolean {
    return !this.#hasNumericIds && isNumber(sid) && Number(sid) < this.#maxLength
  }

  /** True if a save stores a listed session, or what may be a deep copy of one, under a position. */
  #isPositionOf(sid: string, session: SessionData): boolean {
    if (!isNumber(sid)) return false
    const origin = this.#origins.get(session) ?? this.#origins.get(session?.cookie)
    return origin?.position === sid ? origin.handle !== sessionKey(sid) : this.mayBePosition(sid)
  }

  /** True if {@link checkSave} refuses the id. */
  isRefused(sid: string, session: SessionData): boolean {
    return listedHandleOf(sid) !== undefined || this.#isPositionOf(sid, session)
  }

  /** @throws INVALID_OPTION for a position, unless another instance has stored a session under that number */
  checkDestroy(sid: string, mayBeStored: () => Promise<boolean>): Promise<unknown> | undefined {
    return this.mayBePosition(sid) ? mayBeStored().then((isId) => isId || refusePosition()) : undefined
  }

  /**
   * Checks the id of `set` or `touch`.
   * @throws INVALID_OPTION for a listed id, and for the position of this session
   */
  checkSave(sid: string, session: SessionData): void {
    if (listedHandleOf(sid)) refuseListedId()
    if (this.#isPositionOf(sid, session)) refusePosition()
    this.noteId(sid)
  }
}

export const refuseListedId = (): never =>
  refuseOption('id', `is from store.all() or ids(), and opens no session. ${REMEDY}`)

const refusePosition = (): never =>
  refuseOption('id', `is a position in the array of store.all(), not an id. ${REMEDY}`)
