/**
 * Resolves the option `sessions`, which may be a region or client, a promise of one, or a function that opens one at
 * the first request. It also handles hot reloads, which open the same region again.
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

/** Returns a function that opens the sessions on its first call. After a failure, the next call tries again. */
export const openOnce = (option: SessionsOption): Opener => {
  if (openers.has(option)) return option as Opener
  const open = createOpener(option)
  openers.add(open)
  return open
}

const createOpener = (option: SessionsOption): Opener => {
  if (typeof option === 'function') return memoizeOpener(option)
  if (!isThenable(option)) return () => option
  const promised = Promise.resolve(option)
  promised.catch((error: unknown) =>
    warnOnce('SOJOURN_NOT_OPENED', `the promise in \`sessions\` was rejected, so requests fail: ${error}`),
  )
  return memoizeOpener(() => promised, false)
}

/** A mutable reference to open sessions, which a hot reload points at the new ones. */
interface SessionsRef {
  sessions: ResilientSessions & { readonly member?: Member; readonly roster?: Roster; close?(): Promise<void> }
}

/** @param ownsSessions false if the app also holds the sessions, in which case a hot reload must not close them */
const memoizeOpener = (open: () => MaybePromise<SessionApi>, ownsSessions = true): Opener => {
  let opened: SessionsRef | undefined
  let opening: Promise<ResilientSessions> | undefined
  const validateAndCache = async (sessions: SessionApi) => {
    if (!OPEN_SESSIONS_RULE.takes(sessions, 'sessions', 'session'))
      refuseOption('sessions', 'gave neither a region nor a client. Return the result of openRegion or connect')
    opened = ownsSessions ? await replaceAfterReload(open, sessions) : { sessions }
    return opened.sessions
  }
  return () => {
    if (opened) return opened.sessions
    opening ??= Promise.resolve(rejectOnThrow(open))
      .then(validateAndCache)
      .finally(() => {
        opening = undefined
      })
    return opening
  }
}

/** A function that has reopened the same sessions this often is probably a mistake, and causes a warning. */
const REOPEN_WARNING_THRESHOLD = 10

/** For each function's source text: its latest result, and how often it has reopened the same sessions. */
const lastOpenBySource = new Map<string, { readonly opened: SessionsRef; readonly repeats: number }>()

/**
 * A hot reload evaluates the app's module again, and its function joins the same region a second time. In development,
 * the new member replaces the previous one, even for requests that still run in the previous module.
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
  // A client has no roster, so it is assumed to connect to the same region.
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
