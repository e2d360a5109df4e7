/**
 * The search behind the Sessions page. An operator types or pastes a subject, a handle (the public name of a session)
 * or a secret session id. Ids are hashed in the browser, so they are not sent to the server.
 */
import type { AdminLine, Inspection } from '@sojourn/wire'
import { HIDDEN_SUBJECT_TEXTS, parsePastedId, SHORT_HANDLE_DIGITS, unquote } from '@sojourn/wire/edge'
import { ask, lines } from '../api.js'
import { savedSubject, saveSubjects } from './saved-views.js'

export const MAX_LISTED = 200

interface SessionQuery {
  readonly kind: 'session'
  readonly handle: string
  readonly secretHash?: string
  readonly isById?: true
  /** The other sessions that the same text has named, as a Cookie header can. */
  readonly others?: readonly SessionQuery[]
}

export interface FoundSession {
  readonly query: SessionQuery
  readonly session: Inspection
}

/** Names a view of the Sessions page. It contains no id, so the browser may store it. */
export type Query =
  | { readonly kind: 'recent' }
  | { readonly kind: 'subject'; readonly subject: string }
  | SessionQuery
  /** No session has a text as its id or handle, so the page asks the operator what the text is. */
  | { readonly kind: 'question' }

export interface Found {
  readonly query: Query
  /** The result for a subject. */
  readonly sessions?: readonly AdminLine<'sessions'>[]
  /** Set if a subject has no sessions because the region's apps record no users. */
  readonly lacksSubjects?: boolean | undefined
  /** The result for a handle. */
  readonly session?: Inspection
  readonly others?: readonly FoundSession[]
  /** A text that may be an id, which the operator can still declare to be a subject. It stays in memory only. */
  readonly possibleSubject?: string | undefined
}

const sessionsOf = async (subject: string) => {
  const sessions: AdminLine<'sessions'>[] = []
  try {
    for await (const line of lines('POST', 'sessions', { subject })) if (sessions.push(line) > MAX_LISTED) break
  } catch (error) {
    // The store's own message names an option of `openRegion`, which an operator cannot set here.
    throw String(error).includes('no key for subjects') ? new Error(HIDDEN_SUBJECT_TEXTS.noKey) : error
  }
  saveSubjects(sessions.map(({ handle }) => ({ handle, subject })))
  const lacksSubjects = sessions.length === 0 && (await ask('POST', 'recent', { limit: 1 })).lacksSubjects
  return { query: { kind: 'subject', subject }, sessions, lacksSubjects } as const
}

const sessionOf = async (query: SessionQuery): Promise<FoundSession> => {
  const session = await ask('POST', 'inspect', { handle: query.handle, secretHash: query.secretHash })
  const { handle = query.handle, subject = session.state === 'live' ? undefined : savedSubject(handle) } = session
  saveSubjects([{ handle, subject }])
  return { query: { ...query, handle }, session: { ...session, subject } }
}

/** True if an id has led to a live session that does not know it. */
export const isWrongId = ({ query: { isById, secretHash }, session }: FoundSession): boolean => {
  const { state, isCurrentId, replacedId, needsSecret } = session
  if (!isById || state !== 'live') return false
  if (secretHash === undefined) return needsSecret === true
  return !isCurrentId && !replacedId?.by && !replacedId?.opensUntil
}

/**
 * Makes one view of the sessions that a text has named, the live ones first. A part of an id can lead to the same
 * session as the id, so a session appears twice only for two ids that it knows.
 */
const viewOfAll = (hits: readonly FoundSession[]): Found => {
  const rankOf = (hit: FoundSession) =>
    isWrongId(hit) ? 3 : hit.session.state !== 'live' ? 2 : hit.session.replacedId ? 1 : 0
  const [first, ...others] = hits
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .filter(
      (hit, at, all) => rankOf(hit) === 1 || all.findIndex(({ query }) => query.handle === hit.query.handle) === at,
    )
  return { ...first!, query: { ...first!.query, others: others.map(({ query }) => query) }, others }
}

/**
 * Looks up a text that may be a handle. Some apps' ids are hex digits, too, so only the first digits are sent, and the
 * rest is compared here. The query of a miss has only those digits, because it appears in the address bar.
 */
export const sessionLike = async ({ handle }: Pick<SessionQuery, 'handle'>): Promise<FoundSession> => {
  const query: SessionQuery = { kind: 'session', handle: handle.slice(0, SHORT_HANDLE_DIGITS) }
  const found = await sessionOf(query)
  return found.query.handle.startsWith(handle) ? found : { query, session: { state: 'unknown' } }
}

/** Fetches the data of a view. The text of a question is not stored, so the recent sessions take its place. */
export const load = async (query: Query): Promise<Found> => {
  if (query.kind === 'subject') return sessionsOf(query.subject)
  if (query.kind !== 'session') return { query: { kind: 'recent' } }
  const [first, ...others] = await Promise.all([query, ...(query.others ?? [])].map(sessionOf))
  return { ...first!, others }
}

/** Fetches the data of a shown view again. */
export const reload = async ({ query, possibleSubject }: Found): Promise<Found> =>
  query.kind === 'question' ? find(possibleSubject!) : { ...(await load(query)), possibleSubject }

export const mayBeId = (text: string): boolean => parsePastedId(text).form !== 'text'

/** Returns the queries for a text as an id and as a handle, the most likely first. */
export const sessionQueriesOf = (text: string) => {
  const { candidates, handles } = parsePastedId(text)
  return {
    byId: candidates.map((hashes): SessionQuery => ({ kind: 'session', ...hashes, isById: true })),
    byHandle: handles.map((handle): SessionQuery => ({ kind: 'session', handle })),
  }
}

/** Looks up a subject exactly, and then without surrounding spaces and quotes, which may come from pasting. */
export const subjectLike = async (text: string) => {
  const exact = await sessionsOf(text)
  return exact.sessions.length > 0 || [text, ''].includes(unquote(text)) ? exact : sessionsOf(unquote(text))
}

/**
 * Tries each interpretation of a text, since the three can look alike. A text that may contain an id is never tried as
 * a subject: that this region does not know the id proves nothing, because it may be live in another.
 */
export const find = async (text: string): Promise<Found> => {
  const { form } = parsePastedId(text)
  const { byId, byHandle } = sessionQueriesOf(text)
  const isHit = ({ session }: FoundSession) => session.state !== 'unknown'
  const idHits = (await Promise.all(byId.map(sessionOf))).filter(isHit)
  // Once a text has turned out to hold an id, digits in it may be a part of that secret, unless it calls them a handle.
  const handles = idHits.length === 0 || /handle/i.test(text) ? byHandle : []
  const handleHits = (await Promise.all(handles.map(sessionLike))).filter(isHit)
  const possibleSubject = idHits.length > 0 && form !== 'id' ? text : undefined
  if (idHits.length + handleHits.length > 0) return { ...viewOfAll([...idHits, ...handleHits]), possibleSubject }
  if (form === 'id') return { query: byId[0]!, session: { state: 'unknown' }, possibleSubject: text }
  if (form === 'text') {
    const bySubject = await subjectLike(text)
    if (bySubject.sessions.length > 0 || byHandle.length === 0) return bySubject
  }
  return { query: { kind: 'question' }, possibleSubject: text }
}
