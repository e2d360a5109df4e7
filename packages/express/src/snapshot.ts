/** Converts between the session objects of express-session and stored data: a snapshot to save, a copy to return. */
import { type Data, mutableCopy, type OnCopy } from '@sojourn/core/internal'
import { type Snapshot, snapshotOf as snapshotWithout } from '@sojourn/middleware'
import type { SessionData } from 'express-session'
import { fromStoredCookie, toStoredCookie } from './cookie.js'

/** Copies a session's data as its middleware would serialize it. */
export const snapshotOf = (session: SessionData, base?: Snapshot): Snapshot => {
  const { toJSON } = session as { toJSON?: unknown }
  const serialized = (typeof toJSON === 'function' ? toJSON.call(session) : session) as SessionData
  const snapshot = snapshotWithout(serialized, 'cookie', base)
  const cookie = toStoredCookie(serialized.cookie, base?.data.cookie)
  if (cookie !== undefined) Object.assign(snapshot.data, { cookie })
  return snapshot
}

export const hasOnlyCookie = (data: Data): boolean => Object.keys(data).every((key) => key === 'cookie')

/** Fills a session with a writable copy of stored data. */
export const fillSession = (
  data: Data,
  expiresAt: number,
  session: Record<string, unknown> = {},
  onCopy?: OnCopy,
): SessionData => {
  for (const key of Object.keys(data)) {
    const value = data[key]
    if (key === 'cookie') session[key] = fromStoredCookie(value, expiresAt)
    else session[key] = typeof value === 'object' ? mutableCopy(value, onCopy) : value
  }
  return session as unknown as SessionData
}
