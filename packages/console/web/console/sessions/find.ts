/**
 * The search behind the Sessions page. An operator types or pastes a subject, a handle (the public name of a session)
 * or a secret session id. Ids are converted to handles in the browser, so they are not sent to the server.
 */
import type { AdminLine, Inspection } from '@sojourn/wire'
import { parsePastedId } from '@sojourn/wire/edge'
import { ask, lines } from '../api.js'

export const MAX_LISTED = 200

export type Found =
  | { readonly kind: 'subject'; readonly subject: string; readonly sessions: readonly AdminLine<'sessions'>[] }
  | { readonly kind: 'session'; readonly handle: string; readonly session: Inspection; readonly isById?: true }
  /** There was no match for a text that may be an id. */
  | { readonly kind: 'none'; readonly mayBeHandle: boolean }

export const sessionsOf = async (subject: string) => {
  const sessions: AdminLine<'sessions'>[] = []
  for await (const line of lines('POST', 'sessions', { subject })) if (sessions.push(line) > MAX_LISTED) break
  return { kind: 'subject', subject, sessions } as const
}

export const sessionOf = async (handle: string) =>
  ({ kind: 'session', handle, session: await ask('POST', 'inspect', { handle }) }) as const

export const mayBeId = (text: string): boolean => parsePastedId(text).form !== 'text'

const firstKnown = async (handles: readonly string[]) => {
  for (const handle of handles) {
    const found = await sessionOf(handle)
    if (found.session.state !== 'unknown') return { ...found, isById: true } as const
  }
  return undefined
}

/** Looks up a subject exactly, and then without surrounding spaces, which may come from pasting or be part of it. */
const subjectLike = async (text: string) => {
  const exact = await sessionsOf(text)
  return exact.sessions.length > 0 || [text, ''].includes(text.trim()) ? exact : sessionsOf(text.trim())
}

/** Tries each interpretation of a text, since the three can look alike. Ids come first, so that they are not sent. */
export const find = async (text: string): Promise<Found> => {
  const { handles, form } = parsePastedId(text)
  const byId = await firstKnown(handles)
  if (form === 'id') return byId ?? { ...(await sessionOf(handles[0]!)), isById: true }
  if (form === 'token' && byId) return byId
  const byHandle = /^\s*[\da-f]{32}\s*$/i.test(text) ? await sessionOf(text.trim().toLowerCase()) : undefined
  if (byHandle && byHandle.session.state !== 'unknown') return byHandle
  // A long Cookie header is not a valid subject, so that error only means "no match".
  const bySubject = await subjectLike(text).catch((error: Error) =>
    form === 'token' && error.name === 'INVALID_OPTION' ? undefined : Promise.reject(error),
  )
  if (bySubject?.sessions.length) return bySubject
  return byId ?? (form === 'text' ? bySubject! : { kind: 'none', mayBeHandle: byHandle !== undefined })
}
