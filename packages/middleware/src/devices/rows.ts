/**
 * The rows of the devices page as the user last saw them. The page has no script and stores nothing, so each form sends
 * them in its address, and the redirect after a logout passes them on. They serve two purposes:
 *
 * - The outcome of a logout takes the row of its device, so that no other button moves under the pointer.
 * - The redirect has a row for each listed device. A device without one has logged in after the logout. It may be the
 *   one that was logged out, so the page confirms nothing.
 */
import type { SubjectSession } from '@sojourn/core'

/** The tag of a device, or the outcome of its logout. */
export type DeviceRow = string

const SEPARATOR = '.'
/** Enough to tell one user's devices apart, and short enough for a hundred of them in an address. */
const TAG_CHARS = 8

export const tagOf = (handle: string): DeviceRow => handle.slice(-TAG_CHARS)

export const formatRows = (rows: readonly DeviceRow[]): string => rows.join(SEPARATOR)

/** Reads rows from an address. Returns undefined if it has none, as after a post from an app's own form. */
export const parseRows = (text: string | null, maxRows: number): DeviceRow[] | undefined =>
  text && /^[\w.]+$/.test(text) ? text.split(SEPARATOR, maxRows) : undefined

/** Returns the rows of a new page. This device comes first, so its button has the same place in every list. */
export const rowsOf = (sessions: readonly SubjectSession[], current: string): DeviceRow[] => [
  ...new Set([current, ...sessions.map(({ handle }) => handle)].map(tagOf)),
]

/** Adds a row at the end for each device that has none, so that the other rows keep their places. */
export const withRowForEach = (rows: readonly DeviceRow[], sessions: readonly SubjectSession[]): DeviceRow[] => [
  ...rows,
  ...sessions.map(({ handle }) => tagOf(handle)).filter((tag) => !rows.includes(tag)),
]

export const hasRowForEach = (rows: readonly DeviceRow[], sessions: readonly SubjectSession[]): boolean =>
  sessions.every(({ handle }) => rows.includes(tagOf(handle)))
