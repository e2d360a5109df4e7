/**
 * The entry point `sojourn/better-auth`: a secondary storage in which Better Auth keeps its sessions. Better Auth
 * overwrites a user's whole list of sessions. This storage keeps each entry separately, so concurrent logins merge.
 */
import { type KeyValueOptions, KeyValues } from '@sojourn/middleware'

/** Better Auth keeps the list of a user's sessions under this key, followed by the user's id. */
const LIST_PREFIX = 'active-sessions-'
/** Matches the key of a session. All other keys contain punctuation. */
const TOKEN = /^[a-z\d]{32}$/i
/** How long a deleted token refuses writes from requests that had already read it. Tokens are never reused. */
const DELETED_FOR_MS = 60_000

interface ListEntry {
  readonly token: string
  readonly expiresAt: number
}

const readList = async (values: KeyValues, key: string): Promise<string | null> => {
  const list = [...(await values.entries(key))].map(([token, expiresAt]): ListEntry => ({ token, expiresAt }))
  list.sort((a, b) => a.expiresAt - b.expiresAt || (a.token < b.token ? -1 : 1))
  return list.length === 0 ? null : JSON.stringify(list)
}

/**
 * Merges a list into the stored one. Better Auth writes the list as it read it, and lists a login before it stores the
 * session. A missing token may therefore be a concurrent login, so it stays until its session is deleted or its time to
 * live ends.
 */
const writeList = async (values: KeyValues, key: string, list: readonly ListEntry[], ttl?: number): Promise<void> => {
  const stored = await values.entries(key)
  const added = new Map<string, number>()
  for (const { token, expiresAt } of list)
    if (expiresAt > (stored.get(token) ?? Number.NEGATIVE_INFINITY) && !(await values.isDeleted(token)))
      added.set(token, expiresAt)
  await values.addEntries(key, added, ttl)
  const listedTokens = new Set(list.map(({ token }) => token))
  const deleted = new Set<string>()
  for (const token of stored.keys()) if (!listedTokens.has(token) && (await values.isDeleted(token))) deleted.add(token)
  if (deleted.size > 0 || [...added.keys()].some((token) => stored.has(token)))
    await values.removeEntries(key, (token, expiresAt) => deleted.has(token) || expiresAt < (added.get(token) ?? 0))
}

/** Returns the user id in a stored session. Plugins may store any text under a key that looks like a token. */
const parseUserId = (stored: string | null): unknown => {
  try {
    return JSON.parse(stored ?? '{}').session?.userId
  } catch {
    return undefined
  }
}

const deleteSession = async (values: KeyValues, token: string): Promise<void> => {
  const stored = await values.get(token)
  await values.delete(token, DELETED_FOR_MS)
  const user = parseUserId(stored)
  if (user !== undefined) await values.removeEntries(`${LIST_PREFIX}${user}`, (listed) => listed === token)
}

/**
 * A secondary storage for Better Auth.
 *
 * @example betterAuth({ secondaryStorage: secondaryStorage({ sessions }) })
 * @throws INVALID_OPTION
 */
export const secondaryStorage = (options: Omit<KeyValueOptions, 'deletedFor'>) => {
  const values = new KeyValues(options, 'better-auth')
  return {
    get: (key: string) => (key.startsWith(LIST_PREFIX) ? readList(values, key) : values.get(key)),
    /** @param ttl in seconds */
    set: async (key: string, value: string, ttl?: number) =>
      key.startsWith(LIST_PREFIX) ? writeList(values, key, JSON.parse(value), ttl) : values.set(key, value, ttl),
    delete(key: string) {
      if (key.startsWith(LIST_PREFIX)) return writeList(values, key, [])
      return TOKEN.test(key) ? deleteSession(values, key) : values.delete(key, 0)
    },
    getAndDelete: (key: string) => values.take(key),
    increment: (key: string, ttl: number) => values.increment(key, ttl),
  }
}
