/**
 * The requests and answers of `POST /calls/<name>`, which makes one call for curl, or for a program without our client.
 * So a session has the fields of the session API here, and none of those that a batch adds for the `fetch` client.
 */
import type { CallDeclaration, Session } from '@sojourn/core/internal'
import { CALLS, dataToJson, formatValue, isPlainObject, SojournError, sessionNotFound } from '@sojourn/core/internal'
import { parseJsonBody } from '@sojourn/net'
import { errorToJson, type JsonCall, PUBLIC_CALLS } from '@sojourn/wire'

/** `by` has a default, and `endSubject` can take the option `sid` in place of a subject. */
export const OPTIONAL_PARAMETERS = ['by', 'subject']

const invalidRequest = (message: string) => new SojournError('INVALID_OPTION', message)

/**
 * @param path the part of the URL after `/calls/`
 * @throws INVALID_OPTION
 */
export const declarationAt = (path: string): CallDeclaration => {
  if (path.includes('?'))
    throw invalidRequest('the URL has a query. Send the arguments and options as JSON in the body')
  const name = PUBLIC_CALLS.find((name) => path === name || path === `${name}/`)
  if (name) return CALLS[name]
  throw invalidRequest(`call ${formatValue(path)} is unknown. The calls are ${PUBLIC_CALLS.join(', ')}`)
}

/**
 * Parses a request into the form that a call has in a batch. The session API validates the values later.
 * @throws INVALID_OPTION, INVALID_DATA; FRAME_INVALID if the body is not JSON
 */
export const parseSingleCall = ({ name, parameters, options }: CallDeclaration, text: string): JsonCall => {
  const body = text.trim() === '' ? {} : parseJsonBody(text)
  const fields: string[] = options.rules.size > 0 ? [...parameters, 'options'] : [...parameters]
  const usage = `${name} takes ${fields.length > 0 ? `{ ${fields.join(', ')} }` : 'no arguments'}`
  if (!isPlainObject(body)) throw invalidRequest(`the body must be a JSON object: ${usage}`)
  const isUnset = (field: string) => field === 'options' && body.options === null
  const unknown = Object.keys(body).find((field) => !fields.includes(field) && !isUnset(field))
  if (unknown !== undefined) {
    const problem = options.rules.has(unknown) ? 'belongs in "options"' : 'is unknown'
    throw invalidRequest(`the body has the field ${formatValue(unknown)}, which ${problem}: ${usage}`)
  }
  const missing = parameters.find((field) => !OPTIONAL_PARAMETERS.includes(field) && body[field] === undefined)
  if (missing) throw invalidRequest(`${missing} is missing: ${usage}`)
  return { ...body, call: name }
}

const sessionToJson = (session: Session<object>): object => {
  const { id, handle, createdAt, lastUsedAt, expiresAt, livesForMs, subject, device, auth, written } = session
  const data = dataToJson(session.data)
  return { id, handle, data, createdAt, lastUsedAt, expiresAt, livesForMs, subject, device, auth, written }
}

/** @throws SESSION_NOT_FOUND if `get` or `touch` has found no session, so that the status says so */
export const singleResultToJson = ({ returns }: CallDeclaration, result: unknown): unknown => {
  if (returns !== 'session' && returns !== 'session?' && returns !== 'new session') return result
  if (result === undefined) throw sessionNotFound()
  return sessionToJson(result as Session<object>)
}

export const singleErrorToJson = (error: SojournError): object => {
  const { code, message, ...details } = errorToJson(error)
  const session = error.session && sessionToJson(error.session as Session<object>)
  return { error: { code, message, ...details, session } }
}
