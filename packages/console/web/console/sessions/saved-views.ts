/**
 * Stores the receipts and the searches of the Sessions page for this tab, so that they survive a reload. They name
 * users, so a sign-out deletes them, and so does another operator's sign-in. That is why they are not in the browser's
 * history, whose older entries a page cannot change: an entry has only the key of its query.
 */
import type { ConsoleUser, TrackedReceipt } from '@sojourn/wire'
import type { Query } from './find.js'

/** The sessions that an operator ends: all of a user, or one, which is labelled by its device or short handle. */
export type EndTarget =
  | { readonly subject: string }
  | { readonly handle: string; readonly label: string; readonly subject?: string | undefined }

/** An end that the operator has made, and the regions that have confirmed it so far. */
export interface SentEnd extends TrackedReceipt {
  readonly target: EndTarget
  readonly at: number
}

/** Browsers keep about this many entries of a tab's history. */
const MAX_QUERIES = 50

/** Two of the longest lists of a user's sessions. */
const MAX_SUBJECTS = 400

/** A proxy can serve the consoles of several regions under one origin. */
const STORAGE_KEY = `sojourn:${location.pathname}`

interface SavedViews {
  readonly operator?: string
  readonly subjects?: readonly (readonly [handle: string, subject: string])[]
  readonly receipts?: readonly SentEnd[]
  readonly queries?: readonly (readonly [key: string, query: Query])[]
}

/** The name of the signed-in token, and its region. */
let operator: string | undefined

const read = (): SavedViews => JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '{}')

const write = (change: SavedViews): void =>
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ ...read(), ...change, operator }))

export const savedReceipts = (): readonly SentEnd[] => read().receipts ?? []

export const saveReceipts = (receipts: readonly SentEnd[]): void => write({ receipts })

/** Remembers the users of sessions that the page shows, because the store forgets a user when the session ends. */
export const saveSubjects = (sessions: readonly { handle: string; subject?: string | undefined }[]): void => {
  const added = sessions.flatMap(({ handle, subject }) => (subject === undefined ? [] : [[handle, subject] as const]))
  const handles = new Set(added.map(([handle]) => handle))
  write({
    subjects: [...(read().subjects ?? []).filter(([handle]) => !handles.has(handle)), ...added].slice(-MAX_SUBJECTS),
  })
}

export const savedSubject = (handle: string): string | undefined => new Map(read().subjects).get(handle)

/** Returns the query of the history's current entry. If that was deleted, the handle in its URL does not count either. */
export const savedQuery = (): Query | undefined =>
  history.state?.key && (new Map(read().queries).get(history.state.key) ?? { kind: 'recent' })

/** Saves the query of the history's current entry, and sets that entry's URL. */
export const saveQuery = (query: Query, url: string): void => {
  const key: string = history.state?.key ?? crypto.randomUUID()
  write({ queries: [...new Map(read().queries).set(key, query)].slice(-MAX_QUERIES) })
  history.replaceState({ key }, '', url)
}

export const forgetViews = (): void => sessionStorage.removeItem(STORAGE_KEY)

/** Deletes what another operator has left, whose sign-in has ended without a sign-out. */
export const claimViews = ({ name, region }: ConsoleUser): void => {
  operator = `${name}@${region}`
  if (read().operator !== operator) forgetViews()
}
