/**
 * Stores the receipt and the searches of the Sessions page for this tab, so that they survive a reload. They name users,
 * so a sign-out deletes them. That is why they are not in the browser's history, whose older entries a page cannot
 * change: an entry has only the key of its query.
 */
import type { Query } from './find.js'
import type { SentEnd } from './receipt.js'

/** Browsers keep about this many entries of a tab's history. */
const MAX_QUERIES = 50

/** A proxy can serve the consoles of several regions under one origin. */
const STORAGE_KEY = `sojourn:${location.pathname}`

interface SavedViews {
  readonly receipt?: SentEnd | undefined
  readonly queries?: readonly (readonly [key: string, query: Query])[]
}

const read = (): SavedViews => JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '{}')

const write = (change: SavedViews): void =>
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ ...read(), ...change }))

export const savedReceipt = (): SentEnd | undefined => read().receipt

export const saveReceipt = (receipt: SentEnd | undefined): void => write({ receipt })

/** Returns the query of the history's current entry. */
export const savedQuery = (): Query | undefined => new Map(read().queries).get(history.state?.key)

/** Saves the query of the history's current entry, and sets that entry's URL. */
export const saveQuery = (query: Query, url: string): void => {
  const key: string = history.state?.key ?? crypto.randomUUID()
  write({ queries: [...new Map(read().queries).set(key, query)].slice(-MAX_QUERIES) })
  history.replaceState({ key }, '', url)
}

export const forgetViews = (): void => sessionStorage.removeItem(STORAGE_KEY)
