/**
 * The rows of the devices page as the user last saw them. The page has no script and stores nothing, so each form sends
 * them in its address, and the redirect after a logout passes them on. They serve two purposes:
 *
 * - A device that is logged out leaves its row to the message, so that no other button moves under the pointer.
 * - A device without a row has logged in since. It may be the one that was logged out, so the page confirms nothing.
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

export const hasRowForEach = (rows: readonly DeviceRow[], sessions: readonly SubjectSession[]): boolean =>
  sessions.every(({ handle }) => rows.includes(tagOf(handle)))
