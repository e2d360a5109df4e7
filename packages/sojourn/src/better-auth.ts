/**
 * The entry point `sojourn/better-auth`: a secondary storage in which Better Auth keeps its sessions. Better Auth
 * overwrites a user's whole list of sessions. This storage keeps each entry separately, so concurrent logins merge.
 */
import { type KeyValueOptions, KeyValues } from '@sojourn/middleware'
import { withRegion } from './region-access.js'

/** Better Auth keeps the list of a user's sessions under this key, followed by the user's id. */
const LIST_PREFIX = 'active-sessions-'
/** Matches a session token, which is the key of its session. Better Auth's other keys contain punctuation. */
const TOKEN = /^[a-z\d]{32}$/i
/** How long a plugin's deleted key that looks like a token refuses writes from requests that had already read it. */
const DELETED_FOR_MS = 60_000

interface ListEntry {
  readonly token: string
  readonly expiresAt: number
}

const readList = async (store: KeyValues, key: string): Promise<string | null> => {
  const list = [...(await store.entries(key))].map(([token, expiresAt]): ListEntry => ({ token, expiresAt }))
  list.sort((a, b) => a.expiresAt - b.expiresAt || (a.token < b.token ? -1 : 1))
  return list.length === 0 ? null : JSON.stringify(list)
}

/**
 * Merges a user's list of sessions into the stored list. A token that the new list lacks may belong to a concurrent
 * login, so it is removed only if its session was deleted. Otherwise, it stays until its time to live ends.
 */
const writeList = async (store: KeyValues, key: string, list: readonly ListEntry[], ttl?: number): Promise<void> => {
  const stored = await store.entries(key)
  const added = new Map<string, number>()
  for (const { token, expiresAt } of list)
    if (expiresAt > (stored.get(token) ?? Number.NEGATIVE_INFINITY) && !(await store.isDeleted(token)))
      added.set(token, expiresAt)
  await store.addEntries(key, added, ttl)
  const listedTokens = new Set(list.map(({ token }) => token))
  const deleted = new Set<string>()
  for (const token of stored.keys()) if (!listedTokens.has(token) && (await store.isDeleted(token))) deleted.add(token)
  // Remove deleted tokens, and the older entries of tokens whose expiry has just been extended.
  if (deleted.size > 0 || [...added.keys()].some((token) => stored.has(token)))
    await store.removeEntries(key, (token, expiresAt) => deleted.has(token) || expiresAt < (added.get(token) ?? 0))
}

/** Returns the user id in a stored session. Plugins may store any text under a key that looks like a token. */
const parseUserId = (stored: string | null): unknown => {
  try {
    return JSON.parse(stored ?? '{}').session?.userId
  } catch {
    return undefined
  }
}

const deleteSession = async (store: KeyValues, token: string): Promise<void> => {
  const stored = await store.get(token)
  const userId = parseUserId(stored)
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
    get: (key: string) => (key.startsWith(LIST_PREFIX) ? readList(store, key) : store.get(key)),
    /** @param ttl in seconds. Without one, Better Auth expects the value to last */
    set: async (key: string, value: string, ttl = options.ttl ?? Number.POSITIVE_INFINITY) =>
      key.startsWith(LIST_PREFIX) ? writeList(store, key, JSON.parse(value), ttl) : store.set(key, value, ttl),
    delete(key: string) {
      if (key.startsWith(LIST_PREFIX)) return writeList(store, key, [])
      return TOKEN.test(key) ? deleteSession(store, key) : store.delete(key, 0)
    },
    getAndDelete: (key: string) => store.take(key),
    increment: (key: string, ttl: number) => store.increment(key, ttl),
  })
}
