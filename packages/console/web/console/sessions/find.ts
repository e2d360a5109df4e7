/**
 * The search behind the Sessions page. An operator types or pastes a subject, a handle (the public name of a session)
 * or a secret session id. Ids are hashed in the browser, so they are not sent to the server.
 */
import type { AdminLine, Inspection } from '@sojourn/wire'
import { parsePastedId, SHORT_HANDLE_DIGITS, unquote } from '@sojourn/wire/edge'
import { ask, lines } from '../api.js'

export const MAX_LISTED = 200

interface SessionQuery {
  readonly kind: 'session'
  readonly handle: string
  readonly secretHash?: string
  readonly isById?: true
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
  /** The result for a handle. */
  readonly session?: Inspection
  /** A text that may be an id, which the operator can still declare to be a subject. It stays in memory only. */
  readonly possibleSubject?: string | undefined
}

const sessionsOf = async (subject: string) => {
  const sessions: AdminLine<'sessions'>[] = []
  for await (const line of lines('POST', 'sessions', { subject })) if (sessions.push(line) > MAX_LISTED) break
  return { query: { kind: 'subject', subject }, sessions } as const
}

const sessionOf = async (query: SessionQuery) => {
  const session = await ask('POST', 'inspect', { handle: query.handle, secretHash: query.secretHash })
  return { query: { ...query, handle: session.handle ?? query.handle }, session }
}

/**
 * Looks up a text that may be a handle. Some apps' ids are hex digits, too, so only the first digits are sent, and the
 * rest is compared here. The query of a miss has only those digits, because it appears in the address bar.
 */
export const sessionLike = async ({ handle }: SessionQuery) => {
  const query: SessionQuery = { kind: 'session', handle: handle.slice(0, SHORT_HANDLE_DIGITS) }
  const found = await sessionOf(query)
  return found.query.handle.startsWith(handle) ? found : ({ query, session: { state: 'unknown' } } as const)
}

/** Fetches the data of a view. The text of a question is not stored, so the recent sessions take its place. */
export const load = async (query: Query): Promise<Found> => {
  if (query.kind === 'subject') return sessionsOf(query.subject)
  return query.kind === 'session' ? sessionOf(query) : { query: { kind: 'recent' } }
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
  for (const query of byId) {
    const found = await sessionOf(query)
    if (found.session.state !== 'unknown') return form === 'id' ? found : { ...found, possibleSubject: text }
  }
  for (const query of byHandle) {
    const found = await sessionLike(query)
    if (found.session.state !== 'unknown') return found
  }
  if (form === 'id') return { query: byId[0]!, session: { state: 'unknown' }, possibleSubject: text }
  if (form === 'text') {
    const bySubject = await subjectLike(text)
    if (bySubject.sessions.length > 0 || byHandle.length === 0) return bySubject
  }
  return { query: { kind: 'question' }, possibleSubject: text }
}
