/**
 * Stores the receipts and the searches of the Sessions page for this tab, so that they survive a reload. They name
 * users, so a sign-out deletes them. That is why they are not in the browser's history, whose older entries a page
 * cannot change: an entry has only the key of its query.
 */
import type { AdminReceipt } from '@sojourn/wire'
import type { Query } from './find.js'

/** The sessions that an operator ends: all of a user, or one, which is labelled by its device or short handle. */
export type EndTarget = { readonly subject: string } | { readonly handle: string; readonly label: string }

/** An end that the operator has made, and the regions that have confirmed it so far. */
export interface SentEnd extends AdminReceipt {
  readonly target: EndTarget
  readonly at: number
}

/** Browsers keep about this many entries of a tab's history. */
const MAX_QUERIES = 50

/** A proxy can serve the consoles of several regions under one origin. */
const STORAGE_KEY = `sojourn:${location.pathname}`

interface SavedViews {
  readonly receipts?: readonly SentEnd[]
  readonly queries?: readonly (readonly [key: string, query: Query])[]
}

const read = (): SavedViews => JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '{}')

const write = (change: SavedViews): void =>
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ ...read(), ...change }))

export const savedReceipts = (): readonly SentEnd[] => read().receipts ?? []

export const saveReceipts = (receipts: readonly SentEnd[]): void => write({ receipts })

/** Returns the query of the history's current entry. */
export const savedQuery = (): Query | undefined => new Map(read().queries).get(history.state?.key)

/** Saves the query of the history's current entry, and sets that entry's URL. */
export const saveQuery = (query: Query, url: string): void => {
  const key: string = history.state?.key ?? crypto.randomUUID()
  write({ queries: [...new Map(read().queries).set(key, query)].slice(-MAX_QUERIES) })
  history.replaceState({ key }, '', url)
}

export const forgetViews = (): void => sessionStorage.removeItem(STORAGE_KEY)
