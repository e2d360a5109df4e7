/**
 * The state of the Sessions page, and its place in the browser's history. Each search adds an entry, so that
 * Back and a reload show the same view. Only a handle appears in the URL.
 */
import { useEffect, useRef } from 'preact/hooks'
import { useTask } from '../hooks.js'
import { type Found, load, type Query, reload } from './find.js'
import { savedQuery, saveQuery } from './saved-views.js'

const HASH = '#sessions'
const RECENT: Query = { kind: 'recent' }

/** False as soon as the URL names another page, which is before this one is hidden. */
const isInUrl = (): boolean => location.hash.split('/')[0] === HASH

/** Returns the query of the current entry. An entry that a link has just made has no state. */
const queryInHistory = (): Query | undefined => {
  const [, handle] = location.hash.split('/')
  return savedQuery() ?? (handle ? { kind: 'session', handle } : undefined)
}

/** @param onOpen called when a view is about to replace the current one */
export const useView = (isShown: boolean, onOpen: (query: Query) => void) => {
  const [{ value: found, error, isBusy }, runTask] = useTask<Found>()
  const lastWork = useRef(() => load(RECENT))
  const run = (work: () => Promise<Found>) => {
    lastWork.current = work
    void runTask(work)
  }
  const lastQuery = useRef<Query>(RECENT)
  if (found) lastQuery.current = found.query
  const open = (query: Query) => {
    onOpen(query)
    run(() => load(query))
  }
  useEffect(() => {
    if (!isShown) return undefined
    // The link in the navigation returns to the last view, or to the recent sessions if this page is already shown.
    open(queryInHistory() ?? lastQuery.current)
    const follow = () => isInUrl() && open(queryInHistory() ?? RECENT)
    addEventListener('popstate', follow)
    return () => removeEventListener('popstate', follow)
  }, [isShown])
  useEffect(() => {
    if (found === undefined || !isInUrl()) return
    const { query } = found
    saveQuery(query, query.kind === 'session' ? `${HASH}/${query.handle}` : HASH)
  }, [found])
  return {
    found,
    error,
    isBusy,
    /** Shows the result of some work, in a new entry of the history. A question is replaced instead. */
    visit(work: () => Promise<Found>) {
      if (found?.query.kind !== 'question') history.pushState(null, '', HASH)
      run(work)
    },
    /** Loads the current view again, or repeats the search that has not succeeded. */
    refresh: () => run(found ? () => reload(found) : lastWork.current),
  }
}
