/**
 * The requests and answers of `POST /calls/<name>`, which makes one call for curl, or for a program without our client.
 * So a session has the fields of the session API here, and none of those that a batch adds for the `fetch` client.
 */
import type { Call, CallDeclaration, Session, SojournError } from '@sojourn/core/internal'
import { CALLS, dataToJson, formatValue, invalidOption, isPlainObject, sessionNotFound } from '@sojourn/core/internal'
import { parseJson } from '@sojourn/net'
import { callFromJson, errorToJson, holdsData, PUBLIC_CALLS } from '@sojourn/wire'

/** @throws INVALID_OPTION */
const declarationAt = (path: string): CallDeclaration => {
  if (path.includes('?')) throw invalidOption('url', 'has a query. Send the arguments and options as JSON in the body')
  const name = PUBLIC_CALLS.find((name) => path === name || path === `${name}/`)
  if (name) return CALLS[name]
  throw invalidOption('call', `${formatValue(path)} is unknown. The calls are ${PUBLIC_CALLS.join(', ')}`)
}

/**
 * Parses a request. The session API validates the values later.
 * @param path the part of the URL after `/calls/`
 * @throws INVALID_OPTION, INVALID_DATA; FRAME_INVALID if the body is not JSON
 */
export const parseSingleCall = (path: string, text: string): Call => {
  const { name, parameters, options } = declarationAt(path)
  const body = text.trim() === '' ? {} : parseJson(text, 'the body')
  const fields: string[] = options.rules.size > 0 ? [...parameters, 'options'] : [...parameters]
  const usage = `${name} takes ${fields.length > 0 ? `{ ${fields.join(', ')} }` : 'no arguments'}`
  if (!isPlainObject(body)) throw invalidOption('body', `must be a JSON object: ${usage}`)
  const unknown = Object.keys(body).find((field) => !fields.includes(field))
  if (unknown !== undefined) {
    const problem = options.rules.has(unknown) ? 'belongs in "options"' : 'is unknown'
    throw invalidOption('body', `has the field ${formatValue(unknown)}, which ${problem}: ${usage}`)
  }
  // The session API would not name these if they are missing, and `isLive` would answer `false`.
  const missing = parameters.find((field) => (holdsData(field) || field === 'handle') && body[field] === undefined)
  if (missing) throw invalidOption(missing, `is missing: ${usage}`)
  return callFromJson({ ...body, call: name })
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
