/**
 * The entry point `sojourn/better-auth`: a secondary storage in which Better Auth keeps its sessions. Better Auth
 * overwrites a user's whole list of sessions. This storage keeps each entry separately, so concurrent logins merge.
 */
import { type KeyValueOptions, KeyValues, type OnMiss, refuseUntimedValue } from '@sojourn/middleware'
import { forgetUser, parseLogin, readLogin, saveChangedUser, saveUser, type UserRow } from './better-auth-users.js'
import { readVerification, takeVerification, writeVerification } from './better-auth-verifications.js'
import { withRegion } from './region-access.js'

export type * from './adapter-types.js'
export type { KeyValueOptions, UserRow }

/** Better Auth keeps the list of a user's sessions under this key, followed by the user's id. */
const LIST_PREFIX = 'active-sessions-'
/** One-time codes, and the states of OAuth. Better Auth deletes some of these keys and sets them again. */
const VERIFICATION_PREFIX = 'verification:'
/** The time at which all sessions of a user were revoked. Every request reads it, and few users have it. */
const REVOCATION_PREFIX = 'revoked-sessions-before-'
/** Matches a session token, which is the key of its session. Better Auth's other keys contain punctuation. */
const TOKEN = /^[a-z\d]{32}$/i
/** How long a plugin's deleted key that looks like a token refuses writes from requests that had already read it. */
const DELETED_FOR_MS = 60_000
/** How many of the tokens that a new list lacks are looked up. Deleting a session usually removes its entry itself. */
const MAX_CHECKED_TOKENS = 4
/** Matches the counter of a rate limit, which Better Auth stores without a time to live up to its version 1.2. */
const RATE_LIMIT = /"lastRequest":\d/
const RATE_LIMIT_TTL_SECONDS = 86_400

interface ListEntry {
  readonly token: string
  readonly expiresAt: number
}

/**
 * Chooses how a read goes on if this region lacks the key. For a session token, it asks the peers, because Better Auth
 * would clear the cookie of a login that a stalled link has held up.
 */
const onMissOf = (key: string): OnMiss => {
  if (TOKEN.test(key)) return 'ask or fail'
  return key.startsWith(REVOCATION_PREFIX) ? 'remember' : 'accept'
}

const readList = async (store: KeyValues, key: string): Promise<string | null> => {
  const list = [...(await store.entries(key))].map(([token, expiresAt]): ListEntry => ({ token, expiresAt }))
  list.sort((a, b) => a.expiresAt - b.expiresAt || (a.token < b.token ? -1 : 1))
  return list.length === 0 ? null : JSON.stringify(list)
}

/**
 * Merges a user's list of sessions into the stored list. A token that the new list lacks may belong to a concurrent
 * login, so it is removed only if its session was deleted. Otherwise, it stays until it expires.
 */
const writeList = async (store: KeyValues, key: string, list: readonly ListEntry[]): Promise<void> => {
  const stored = await store.list(key)
  const added = new Map<string, number>()
  for (const { token, expiresAt } of list)
    if (stored.isExtendedBy(token, expiresAt) && !(await store.isDeleted(token))) added.set(token, expiresAt)
  const listedTokens = new Set(list.map(({ token }) => token))
  const unlisted = [...stored.entries.keys()].filter((token) => !listedTokens.has(token))
  const deleted: string[] = []
  for (const token of unlisted.slice(0, MAX_CHECKED_TOKENS)) if (await store.isDeleted(token)) deleted.push(token)
  await stored.change(added, (token) => deleted.includes(token))
}

const read = async (store: KeyValues, key: string): Promise<string | null> => {
  if (key.startsWith(LIST_PREFIX)) return readList(store, key)
  if (key.startsWith(VERIFICATION_PREFIX)) return readVerification(store, key)
  return TOKEN.test(key) ? readLogin(store, key) : store.get(key, onMissOf(key))
}

const write = async (store: KeyValues, key: string, value: string, ttl: number | undefined): Promise<void> => {
  if (key.startsWith(LIST_PREFIX)) return writeList(store, key, JSON.parse(value))
  // Every request writes its rate limit, and no user reads it, so it does not wait for other regions.
  if (RATE_LIMIT.test(value) && !TOKEN.test(key))
    return void (await store.store(key, value, ttl ?? RATE_LIMIT_TTL_SECONDS))
  if (ttl === undefined) return refuseUntimedValue('secondaryStorage')
  if (key.startsWith(VERIFICATION_PREFIX)) return writeVerification(store, key, value, ttl)
  const login = TOKEN.test(key) ? parseLogin(value) : undefined
  // A merge of two rows could keep a role that the later one has taken away.
  await store.set(key, value, ttl, login && ['/user'])
  if (login) await saveUser(store, login)
  // Once all sessions of a user are revoked, none needs the stored row. Better Auth also revokes them when it deletes a
  // user, so this erases the row then, too.
  if (key.startsWith(REVOCATION_PREFIX)) await forgetUser(store, key.slice(REVOCATION_PREFIX.length))
}

const deleteSession = async (store: KeyValues, token: string): Promise<void> => {
  const stored = await store.get(token)
  const userId = parseLogin(stored)?.session.userId
  // Tokens are never reused, and another region may have the login or have just refreshed it.
  await store.delete(token, stored === null || userId !== undefined ? Number.POSITIVE_INFINITY : DELETED_FOR_MS)
  if (userId !== undefined) await store.removeEntries(`${LIST_PREFIX}${userId}`, (listedToken) => listedToken === token)
}

/**
 * A secondary storage for Better Auth.
 *
 * @example betterAuth({ secondaryStorage: secondaryStorage({ sessions }) })
 * @throws INVALID_OPTION
 */
export const secondaryStorage = (options: Omit<KeyValueOptions, 'deletedFor'>) => {
  const store = new KeyValues(options, 'better-auth')
  return withRegion(store, {
    get: (key: string) => read(store, key),
    /** @param ttl in seconds. Without one, Better Auth expects the value to last */
    set: async (key: string, value: string, ttl?: number) =>
      write(store, key, value, ttl && ttl > 0 ? ttl : options.ttl),
    delete(key: string) {
      if (key.startsWith(LIST_PREFIX)) return writeList(store, key, [])
      return TOKEN.test(key) ? deleteSession(store, key) : store.delete(key, 0)
    },
    getAndDelete: (key: string) =>
      key.startsWith(VERIFICATION_PREFIX) ? takeVerification(store, key) : store.take(key, onMissOf(key)),
    increment: (key: string, ttl: number) => store.increment(key, ttl),
    /**
     * Pass this as Better Auth's option `databaseHooks`. A change of a user then also applies to sessions that have not
     * reached this region yet.
     */
    databaseHooks: { user: { update: { after: (user: UserRow) => saveChangedUser(store, user) } } },
  })
}
