/**
 * Resolves the option `sessions`, which may be a region or client, a promise of one, or a function that opens one at
 * the first request. It also handles hot reloads, which open the same region again.
 */
import {
  attempt,
  isThenable,
  type MaybePromise,
  type Member,
  node,
  portRule,
  type Roster,
  refuseOption,
  type SessionApi,
  typedOption,
  warnOnce,
} from '@sojourn/core/internal'
import type { ResilientSessions } from './sessions.js'

/** A region or a client, a promise of it, or a function that opens it. */
export type SessionsOption = SessionApi | PromiseLike<SessionApi> | (() => MaybePromise<SessionApi>)

type Opener = () => MaybePromise<ResilientSessions>

const OPENED = {
  ...portRule('create', 'get', 'replace', 'touch', 'end'),
  allowed: 'an open region or a client, a promise of one, or a function that opens one',
}

export const SESSIONS_RULE = typedOption<SessionsOption>('SessionsOption', {
  allowed: OPENED.allowed,
  takes: (value, name, owner) => typeof value === 'function' || isThenable(value) || OPENED.takes(value, name, owner),
})

/** The results of `openOnce`, which adapters may pass as `sessions` again. */
const openers = new WeakSet<object>()

/** Returns a function that opens the sessions on its first call. After a failure, the next call tries again. */
export const openOnce = (option: SessionsOption): Opener => {
  if (openers.has(option)) return option as Opener
  const open = openerOf(option)
  openers.add(open)
  return open
}

const openerOf = (option: SessionsOption): Opener => {
  if (typeof option === 'function') return calledOnce(option)
  if (!isThenable(option)) return () => option
  const promised = Promise.resolve(option)
  promised.catch((error: unknown) =>
    warnOnce('SOJOURN_NOT_OPENED', `the promise in \`sessions\` was rejected, so requests fail: ${error}`),
  )
  return calledOnce(() => promised, false)
}

interface Opened {
  sessions: ResilientSessions & { readonly member?: Member; readonly roster?: Roster; close?(): Promise<void> }
}

/** @param isOurs false if the app also holds the sessions, in which case a hot reload must not close them */
const calledOnce = (open: () => MaybePromise<SessionApi>, isOurs = true): Opener => {
  let opened: Opened | undefined
  let opening: Promise<ResilientSessions> | undefined
  const keep = async (sessions: SessionApi) => {
    if (!OPENED.takes(sessions, 'sessions', 'session'))
      refuseOption('sessions', 'gave neither a region nor a client. Return the result of openRegion or connect')
    opened = isOurs ? await replaceAfterReload(open, sessions) : { sessions }
    return opened.sessions
  }
  return () => {
    if (opened) return opened.sessions
    opening ??= Promise.resolve(attempt(open))
      .then(keep)
      .finally(() => {
        opening = undefined
      })
    return opening
  }
}

/** This many regions or clients from one function are considered a mistake, and cause a warning. */
const MANY_OPENINGS = 10

/** For each function's source text: its latest result, and how often it has reopened the same sessions. */
const latest = new Map<string, { readonly opened: Opened; readonly repeats: number }>()

/**
 * A hot reload evaluates the app's module again, and its function joins the same region a second time. In development,
 * the new member replaces the previous one, even for requests that still run in the previous module.
 */
const replaceAfterReload = async (open: { readonly name: string }, sessions: Opened['sessions']): Promise<Opened> => {
  const source = String(open)
  const known = latest.get(source)
  const previous = known?.opened.sessions
  const isSameRegion = sessions.roster?.members.some(({ id }) => id === previous?.member?.id)
  const isReload = known && isSameRegion && node?.env.NODE_ENV === 'development'
  const opened = isReload ? Object.assign(known.opened, { sessions }) : { sessions }
  // A client has no roster, so it is assumed to connect to the same region.
  const isRepeat = known && previous !== sessions && isSameRegion !== false
  const repeats = (known?.repeats ?? 0) + (isRepeat ? 1 : 0)
  latest.set(source, { opened, repeats })
  if (isReload && isRepeat) await previous?.close?.()
  else if (repeats >= MANY_OPENINGS)
    warnOnce(
      `SOJOURN_OPENED_AGAIN: ${open.name}`,
      'each middleware or store calls the function in `sessions`, and one function has now opened many regions or clients. If you make a middleware for each request or tenant, open the sessions once, and give all of them that result',
    )
  return opened
}
