/**
 * Resolves the option `sessions` to a session store: a region or a client. The app may pass the store, a promise of it,
 * or a function that opens it at the first request. This file also handles hot reloads, which call that function again.
 */
import {
  isThenable,
  type MaybePromise,
  type Member,
  node,
  portRule,
  type Roster,
  refuseOption,
  rejectOnThrow,
  type SessionApi,
  typedOption,
  warnOnce,
} from '@sojourn/core/internal'
import type { ResilientSessions } from './sessions.js'

/** A region or a client, a promise of it, or a function that opens it. */
export type SessionsOption = SessionApi | PromiseLike<SessionApi> | (() => MaybePromise<SessionApi>)

type Opener = () => MaybePromise<ResilientSessions>

const OPEN_SESSIONS_RULE = {
  ...portRule('create', 'get', 'replace', 'touch', 'end'),
  allowed: 'an open region or a client, a promise of one, or a function that opens one',
}

export const SESSIONS_RULE = typedOption<SessionsOption>('SessionsOption', {
  allowed: OPEN_SESSIONS_RULE.allowed,
  takes: (value, name, owner) =>
    typeof value === 'function' || isThenable(value) || OPEN_SESSIONS_RULE.takes(value, name, owner),
})

/** The results of `openOnce`, which adapters may pass as `sessions` again. */
const openers = new WeakSet<object>()

/** Returns a function that opens the store on its first call, and then caches it. A failure is not cached. */
export const openOnce = (option: SessionsOption): Opener => {
  if (openers.has(option)) return option as Opener
  const open = createOpener(option)
  openers.add(open)
  return open
}

const createOpener = (option: SessionsOption): Opener => {
  if (typeof option === 'function') return memoizeOpener(option)
  if (!isThenable(option)) return () => option
  const promise = Promise.resolve(option)
  promise.catch((error: unknown) =>
    warnOnce('SOJOURN_NOT_OPENED', `the promise in \`sessions\` was rejected, so requests fail: ${error}`),
  )
  return memoizeOpener(() => promise, false)
}

/** A mutable reference to an open store, so that a hot reload can swap the store for everyone who holds it. */
interface SessionsRef {
  sessions: ResilientSessions & { readonly member?: Member; readonly roster?: Roster; close?(): Promise<void> }
}

/** @param ownsSessions false if the app opened the store itself, in which case a hot reload must not close it */
const memoizeOpener = (open: () => MaybePromise<SessionApi>, ownsSessions = true): Opener => {
  let cachedRef: SessionsRef | undefined
  let opening: Promise<ResilientSessions> | undefined
  const validateAndCache = async (sessions: SessionApi) => {
    if (!OPEN_SESSIONS_RULE.takes(sessions, 'sessions', 'session'))
      refuseOption('sessions', 'gave neither a region nor a client. Return the result of openRegion or connect')
    cachedRef = ownsSessions ? await replaceAfterReload(open, sessions) : { sessions }
    return cachedRef.sessions
  }
  return () => {
    if (cachedRef) return cachedRef.sessions
    opening ??= Promise.resolve(rejectOnThrow(open))
      .then(validateAndCache)
      .finally(() => {
        opening = undefined
      })
    return opening
  }
}

/** After this many reopenings of one store by one function, the app probably has a bug, and gets a warning. */
const REOPEN_WARNING_THRESHOLD = 10

/** By the source text of each opening function: its latest result, and how often it has reopened the same store. */
const lastOpenBySource = new Map<string, { readonly opened: SessionsRef; readonly repeats: number }>()

/**
 * A hot reload evaluates the app's module again, so the process joins the same region twice. In development, this
 * closes the previous instance, and redirects the requests that still run in the previous module to the new one.
 */
const replaceAfterReload = async (
  open: { readonly name: string },
  sessions: SessionsRef['sessions'],
): Promise<SessionsRef> => {
  const source = String(open)
  const lastOpen = lastOpenBySource.get(source)
  const previous = lastOpen?.opened.sessions
  const isSameRegion = sessions.roster?.members.some(({ id }) => id === previous?.member?.id)
  const isReload = lastOpen && isSameRegion && node?.env.NODE_ENV === 'development'
  const opened = isReload ? Object.assign(lastOpen.opened, { sessions }) : { sessions }
  // A client has no list of the region's processes (`roster`), so assume that it connects to the same region.
  const isRepeat = lastOpen && previous !== sessions && isSameRegion !== false
  const repeats = (lastOpen?.repeats ?? 0) + (isRepeat ? 1 : 0)
  lastOpenBySource.set(source, { opened, repeats })
  if (isReload && isRepeat) await previous?.close?.()
  else if (repeats >= REOPEN_WARNING_THRESHOLD)
    warnOnce(
      `SOJOURN_OPENED_AGAIN: ${open.name}`,
      'each middleware or store calls the function in `sessions`, and one function has now opened many regions or clients. If you make a middleware for each request or tenant, open the sessions once, and give all of them that result',
    )
  return opened
}
