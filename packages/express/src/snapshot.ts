/** The state of a session at the time of a save. */
import type { Data } from '@sojourn/core/internal'
import { type Snapshot, snapshotOf as snapshotWithout } from '@sojourn/middleware'
import type { SessionData } from 'express-session'
import { storedCookie } from './cookie.js'

/** Copies a session's data as its middleware would serialize it. */
export const snapshotOf = (session: SessionData, base?: Data): Snapshot => {
  const { toJSON } = session as { toJSON?: unknown }
  const held = (typeof toJSON === 'function' ? toJSON.call(session) : session) as SessionData
  const snapshot = snapshotWithout(held, 'cookie')
  const cookie = storedCookie(held.cookie, base?.cookie)
  if (cookie !== undefined) Object.assign(snapshot.data, { cookie })
  return snapshot
}
