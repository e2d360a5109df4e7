/**
 * The search behind the Sessions page. An operator types or pastes a subject, a handle (the public name of a session)
 * or a secret session id. Ids are hashed in the browser, so they are not sent to the server.
 */
import type { AdminLine, Inspection } from '@sojourn/wire'
import { isHandlePrefix, parsePastedId, SHORT_HANDLE_DIGITS } from '@sojourn/wire/edge'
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
  /** There was no match for a text that may be more than a subject. */
  | { readonly kind: 'none'; readonly miss: Miss }

/**
 * - `id`: no session has the text as its id.
 * - `handle`: nor as its handle.
 * - `olderProcess`: the text may be a handle, but the process with that shard cannot search for one.
 */
export type Miss = 'id' | 'handle' | 'olderProcess'

export interface Found {
  readonly query: Query
  /** The result for a subject. */
  readonly sessions?: readonly AdminLine<'sessions'>[]
  /** The result for a handle. */
  readonly session?: Inspection
  /** A text that may be an id, which the operator can still declare to be a subject. It stays in memory only. */
  readonly possibleSubject?: string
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

/** Fetches the data of a view. */
export const load = async (query: Query): Promise<Found> =>
  query.kind === 'subject' ? sessionsOf(query.subject) : query.kind === 'session' ? sessionOf(query) : { query }

export const mayBeId = (text: string): boolean => parsePastedId(text).form !== 'text'

const firstKnown = async (queries: readonly SessionQuery[]) => {
  for (const query of queries) {
    const found = await sessionOf(query)
    if (found.session.state !== 'unknown') return found
  }
  return undefined
}

/** Looks up a subject exactly, and then without surrounding spaces, which may come from pasting or be part of it. */
export const subjectLike = async (text: string) => {
  const exact = await sessionsOf(text)
  return exact.sessions.length > 0 || [text, ''].includes(text.trim()) ? exact : sessionsOf(text.trim())
}

/** Looks up a handle. Some apps' ids are hex digits, too, so only the first digits are sent, and the rest compared here. */
const findHandle = async (digits: string): Promise<Found | Miss> => {
  if (!isHandlePrefix(digits)) return 'id'
  try {
    const found = await firstKnown([{ kind: 'session', handle: digits.slice(0, SHORT_HANDLE_DIGITS) }])
    return found?.query.handle.startsWith(digits) ? found : 'handle'
  } catch (error) {
    if ((error as Error).name === 'LINK_VERSION') return 'olderProcess'
    throw error
  }
}

/**
 * Tries each interpretation of a text, since the three can look alike. A text that may contain an id is never tried as
 * a subject: that this region does not know the id proves nothing, because it may be live in another.
 */
export const find = async (text: string): Promise<Found> => {
  const { candidates, form } = parsePastedId(text)
  const idQueries = candidates.map((hashes): SessionQuery => ({ kind: 'session', ...hashes, isById: true }))
  const byId = await firstKnown(idQueries)
  if (byId) return form === 'id' ? byId : { ...byId, possibleSubject: text }
  if (form === 'id') return { query: idQueries[0]!, session: { state: 'unknown' }, possibleSubject: text }
  const byHandle = await findHandle(text.trim().toLowerCase())
  if (typeof byHandle === 'object') return byHandle
  if (form === 'text') {
    const bySubject = await subjectLike(text)
    if (bySubject.sessions.length > 0 || byHandle === 'id') return bySubject
  }
  return { query: { kind: 'none', miss: byHandle }, possibleSubject: text }
}
