/** Converts between the session objects of express-session and stored data, in both directions. */
import type { Data, OnCopy } from '@sojourn/core/internal'
import {
  appCopy,
  inspecting,
  jsonCopy,
  jsonSnapshotOf,
  type Snapshot,
  snapshotOf as snapshotOmitting,
} from '@sojourn/middleware'
import type { SessionData } from 'express-session'
import { fromStoredCookie, toStoredCookie } from './cookie.js'

/**
 * Copies a session's data as express-session would serialize it.
 * @param isJson false to keep dates and bytes
 */
export const snapshotOf = (session: SessionData, base: Snapshot | undefined, isJson: boolean): Snapshot => {
  const serialized = inspecting(() => {
    const { toJSON } = session as { toJSON?: unknown }
    return (typeof toJSON === 'function' ? toJSON.call(session) : session) as SessionData
  })
  const snapshot = (isJson ? jsonSnapshotOf : snapshotOmitting)(serialized, 'cookie', base)
  const cookie = toStoredCookie(serialized.cookie, base?.data.cookie)
  if (cookie === undefined) Reflect.deleteProperty(snapshot.data, 'cookie')
  else Object.assign(snapshot.data, { cookie })
  return snapshot
}

/** Converts an entry of a previous store to the stored form. */
export const dataOfEntry = (entry: object): Data => snapshotOf(entry as SessionData, undefined, /* isJson */ false).data

/** Returns true for a session in which the app has stored nothing. */
export const hasOnlyCookie = (data: Data): boolean => Object.keys(data).every((key) => key === 'cookie')

/** Fills a session object with a mutable copy of stored data, in the form that express-session expects. */
export const fillSession = (
  data: Data,
  expiresAt: number,
  now: number,
  isJson: boolean,
  session: Record<string, unknown> = {},
  onCopy?: OnCopy,
): SessionData => {
  const copy = isJson ? jsonCopy : appCopy
  for (const key of Object.keys(data)) {
    const value = data[key]
    if (key === 'cookie') session[key] = fromStoredCookie(value, expiresAt, now)
    else session[key] = typeof value === 'object' ? copy(value, onCopy) : value
  }
  return session as unknown as SessionData
}

/** Returns the app's part of a session's data. */
export const withoutCookie = ({ cookie: _, ...data }: Data): Data => data
