/** Converts between the session objects of express-session and stored data, in both directions. */
import type { Data, OnCopy } from '@sojourn/core/internal'
import type { SessionData } from 'express-session'
import type { SessionFormat } from '../drafts/draft.js'
import { jsonCopy } from '../drafts/json-form.js'
import { appCopy, type CopyMode, parsedCopy } from '../drafts/plain.js'
import { type Snapshot, snapshotOf } from '../drafts/snapshot.js'
import { inspecting } from '../drafts/watched-fields.js'
import { fromStoredCookie, toStoredCookie } from './cookie.js'

/** Copies a session's data as express-session would serialize it. */
const storeSnapshotOf = (session: object, base: Snapshot | undefined, mode: CopyMode): Snapshot => {
  const serialized = inspecting(() => {
    const { toJSON } = session as { toJSON?: unknown }
    return (typeof toJSON === 'function' ? toJSON.call(session) : session) as SessionData
  })
  return snapshotOf(serialized, base, mode, {
    key: 'cookie',
    value: toStoredCookie(serialized.cookie, base?.data.cookie),
  })
}

/** @param isJson false to keep dates and bytes */
export const storeFormat = (isJson: boolean): SessionFormat => ({
  isJson,
  hasCookieField: true,
  appFieldsOf: ({ cookie: _, ...data }) => data,
  snapshotOf: storeSnapshotOf,
})

/** Converts an entry of a previous store to the stored form. */
export const dataOfEntry = (entry: object): Data => storeSnapshotOf(entry, undefined, {}).data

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
    if (key === 'cookie') session[key] = fromStoredCookie(data[key], expiresAt, now)
    else session[key] = parsedCopy(data, key, onCopy) ?? copy(data[key], onCopy)
  }
  return session as unknown as SessionData
}
