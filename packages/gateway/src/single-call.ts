/**
 * The route `POST /calls/<name>`, which makes one call for curl, or for a program without our client. So the call's
 * outcome decides the HTTP status, and a session has the fields of the session API, without those that a batch adds for
 * the `fetch` client.
 */
import type { CallDeclaration, Session } from '@sojourn/core/internal'
import {
  CALLS,
  dataToJson,
  formatValue,
  httpStatusOf,
  isPlainObject,
  SojournError,
  sessionNotFound,
} from '@sojourn/core/internal'
import { decodeBody, parseJsonBody } from '@sojourn/net'
import { callFromJson, errorToJson, type JsonCall, PUBLIC_CALLS, repeatedPartOf } from '@sojourn/wire'
import { toClientError } from './answers.js'
import type { CallExchange } from './call-exchange.js'
import { checkScope } from './connection-quota.js'
import { keepsAnswerForKey, type NamedRequest, nameForKey } from './named-request.js'
import type { ReplyTarget } from './reply-cache.js'

/** `by` has a default, and `endSubject` can take the option `sid` in place of a subject. */
export const OPTIONAL_PARAMETERS = ['by', 'subject']

const SERVICE_UNAVAILABLE = 503

const invalidRequest = (message: string) => new SojournError('INVALID_OPTION', message)

/** @throws INVALID_OPTION */
const declarationAt = (path: string): CallDeclaration => {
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
const parseSingleCall = ({ name, parameters, options }: CallDeclaration, text: string): JsonCall => {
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
const singleResultToJson = ({ returns }: CallDeclaration, result: unknown): unknown => {
  if (returns !== 'session' && returns !== 'session?' && returns !== 'new session') return result
  if (result === undefined) throw sessionNotFound()
  return sessionToJson(result as Session<object>)
}

const singleErrorToJson = (error: SojournError): object => {
  const { code, message, ...details } = errorToJson(error)
  const session = error.session && sessionToJson(error.session as Session<object>)
  return { error: { code, message, ...details, session } }
}

/**
 * Makes one call, and answers with its result or error. A list is streamed as one JSON array.
 * @param path the part of the URL after `/calls/`
 * @param key the header `Idempotency-Key`
 */
export const serveSingleCall = async (exchange: CallExchange, path: string, body: Buffer, key: string | undefined) => {
  const { host, response } = exchange
  exchange.inFlight = 1
  host.totals.requests++
  response.setHeader('content-type', 'application/json').setHeader('cache-control', 'no-store')
  const arrival: ReplyTarget = {
    answer(reply) {
      response.statusCode = reply.status!
      exchange.answer(reply.body)
    },
  }
  let begunIn: NamedRequest | undefined
  const finish = (status: number, text: string): void => {
    const reply = { status, body: Buffer.from(`${text}\n`) }
    if (begunIn) begunIn.replies.finishWrite(0, arrival, reply)
    else arrival.answer(reply)
  }
  let itemCount = 0
  const encodeItem = (item: object) => Buffer.from((itemCount++ === 0 ? '[' : ',\n') + JSON.stringify(item))
  try {
    const declaration = declarationAt(path)
    checkScope(exchange.principal, declaration)
    const json = parseSingleCall(declaration, decodeBody(body))
    if (key !== undefined && keepsAnswerForKey(json)) {
      const { request, isRepeat } = exchange.arrive(nameForKey(key, [json]), repeatedPartOf(json), arrival)
      if (isRepeat) return request.answerRepeat(declaration, 0, arrival)
      request.replies.beginWrite(0, request)
      begunIn = request
    }
    const options = { bytes: body.length, begunIn, isFromClient: false, encodeItem }
    const result = await exchange.perform(callFromJson(json), options)
    const listEnd = itemCount === 0 ? '[]' : ']'
    finish(200, declaration.returns === 'list' ? listEnd : JSON.stringify(singleResultToJson(declaration, result)))
  } catch (cause) {
    host.reportIfBug(cause)
    // The status has been sent with the first item, and a partial list must not look complete.
    if (itemCount > 0) return exchange.destroy()
    const error = toClientError(cause)
    const status = httpStatusOf(error.code)
    finish(status, JSON.stringify(singleErrorToJson(error)))
    // Clients repeat a call after this status in the hope that the cause has passed.
    if (status === SERVICE_UNAVAILABLE && !error.mayHaveApplied) begunIn?.forget()
  }
}
