/** The option `sessions`, and when it is opened. */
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
import type { Sessions } from './sessions.js'

/** A region or a client, a promise of it, or a function that opens it. */
export type SessionsOption = SessionApi | PromiseLike<SessionApi> | (() => MaybePromise<SessionApi>)

type Opener = () => MaybePromise<Sessions>

const OPENED = {
  ...portRule('create', 'get', 'replace', 'touch', 'end'),
  allowed: 'an open region or a client, a promise of one, or a function that opens one',
}

export const SESSIONS_RULE = typedOption<SessionsOption>('SessionsOption', {
  allowed: OPENED.allowed,
  takes: (value, name, owner) => typeof value === 'function' || isThenable(value) || OPENED.takes(value, name, owner),
})

/** Results of `openOnce`, which adapters may give as `sessions` again. */
const openers = new WeakSet<object>()

/** Opens the sessions at the first call. After a failure, the next call tries again. */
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
  sessions: Sessions & { readonly member?: Member; readonly roster?: Roster; close?(): Promise<void> }
}

/** @param isOurs false if the app holds the sessions, too, so that no hot reload may close them */
const calledOnce = (open: () => MaybePromise<SessionApi>, isOurs = true): Opener => {
  let opened: Opened | undefined
  let opening: Promise<Sessions> | undefined
  const keep = async (sessions: SessionApi) => {
    if (!OPENED.takes(sessions, 'sessions', 'session'))
      refuseOption('sessions', 'gave neither a region nor a client. Return the result of openRegion or connect')
    opened = isOurs && node?.env.NODE_ENV === 'development' ? await succeed(String(open), sessions) : { sessions }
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

/** In development: the region that each function opened last, by the function's source text. */
const latest = new Map<string, Opened>()

/**
 * A hot reload evaluates the app's module again, whose function then joins the same region once more. The new member
 * replaces the previous one, also for requests that still run in the previous module.
 */
const succeed = async (source: string, sessions: Opened['sessions']): Promise<Opened> => {
  const known = latest.get(source)
  const previous = known?.sessions
  const isSameRegion = sessions.roster?.members.some(({ id }) => id === previous?.member?.id)
  const opened = known && isSameRegion ? Object.assign(known, { sessions }) : { sessions }
  latest.set(source, opened)
  if (isSameRegion && previous !== sessions) await previous?.close?.()
  return opened
}
