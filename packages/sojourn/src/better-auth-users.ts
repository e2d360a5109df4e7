/**
 * Applies a change of a user, such as a new role, to sessions that had not yet reached the region in which the change
 * was made.
 *
 * Better Auth copies the user's row into each session, and after a change it rewrites only the sessions that it finds.
 * So we also store a changed row under a separate key, and a read prefers that row to an older copy in the session. The
 * key has a field for each `updatedAt`: if regions write it concurrently, both rows stay, and a late renewal cannot
 * displace the newer one.
 */
import type { KeyValues } from '@sojourn/middleware'

/** The value of a session's token. */
export interface Login {
  readonly session: { readonly userId: string | number; readonly createdAt?: string }
  readonly user?: { readonly updatedAt?: string } | null
}

/** Rows as JSON, by the time of their change. */
type Rows = Readonly<Record<string, string>>
type UserId = Login['session']['userId']

const keyOf = (userId: UserId): string => `sojourn-user:${userId}`

/** Returns NaN for a missing date, which is neither before nor after another. */
const timeOf = (date: string | undefined): number => Date.parse(date ?? '')

const readRows = async (store: KeyValues, userId: UserId): Promise<Rows> =>
  JSON.parse((await store.get(keyOf(userId), 'remember')) ?? '{}')

/**
 * Stores a user's rows for the longest lifetime of a session. No outdated copy lives longer, because renewing a session
 * also stores the newest row in it.
 */
const writeRows = async (store: KeyValues, userId: UserId, rows: Rows): Promise<void> => {
  await store.set(keyOf(userId), JSON.stringify(rows), await store.longestTtl())
}

const asLogin = (value: Partial<Login>): Login | undefined =>
  value.session?.userId === undefined ? undefined : (value as Login)

/** Returns undefined for other values. Plugins may store any text under a key that looks like a token. */
export const parseLogin = (stored: string | null): Login | undefined => {
  try {
    return asLogin(JSON.parse(stored ?? '{}'))
  } catch {
    return undefined
  }
}

/** Stores the row of a user who has changed. It replaces the rows that this region knows, even if a clock was wrong. */
export const saveUser = async (store: KeyValues, { session, user }: Login): Promise<void> => {
  if (!user?.updatedAt) return
  const stored = await readRows(store, session.userId)
  const hasChanged = Object.keys(stored).length > 0 || timeOf(user.updatedAt) > timeOf(session.createdAt)
  const row = JSON.stringify(user)
  if (hasChanged && stored[user.updatedAt] !== row) await writeRows(store, session.userId, { [user.updatedAt]: row })
}

/** A user's row, as Better Auth passes it to a hook. */
export interface UserRow {
  readonly id: UserId
  readonly updatedAt?: Date | string
}

/** Stores a change of a user even if this region has none of their logins, in which case Better Auth writes nothing. */
export const saveChangedUser = async (store: KeyValues, user: UserRow | null | undefined): Promise<void> => {
  // After an update of many rows, the hook gets their number.
  if (user?.updatedAt) await writeRows(store, user.id, { [new Date(user.updatedAt).toJSON()]: JSON.stringify(user) })
}

/** Erases a user's row. The key stays, because its deletion would also drop a later change in another region. */
export const forgetUser = async (store: KeyValues, userId: UserId): Promise<void> => {
  if (Object.keys(await readRows(store, userId)).length > 0) await writeRows(store, userId, {})
}

/**
 * Returns a token's value with the newest row of its user. Rows from before the session's creation are ignored, because
 * the login has read the user from the database.
 */
export const readLogin = async (store: KeyValues, token: string): Promise<string | null> => {
  const { text: stored, fields } = await store.getContent(token, 'ask or fail')
  const login = fields ? asLogin(fields) : parseLogin(stored)
  if (!login?.user?.updatedAt) return stored
  const knownUntil = Math.max(timeOf(login.user.updatedAt), timeOf(login.session.createdAt))
  const [newest] = Object.entries(await readRows(store, login.session.userId))
    .filter(([updatedAt]) => timeOf(updatedAt) > knownUntil)
    .sort(([a], [b]) => timeOf(b) - timeOf(a))
  return newest ? JSON.stringify({ ...login, user: JSON.parse(newest[1]) }) : stored
}
