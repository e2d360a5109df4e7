/** Reads the calls that clients send as JSON, and makes the JSON of their results. */
import {
  CALLS,
  Call,
  type CallDeclaration,
  type CallName,
  dataFromJson,
  dataToJson,
  LazySession,
  messageOf,
  type Parameter,
  type Session,
  SojournError,
  shownValue,
  tokensOf,
} from '@sojourn/core/internal'
import { anything, checkJson, exactly, list, maybe, struct, text, whole } from '../json.js'
import { holdsData, type JsonError, type JsonSession } from './json-calls.js'
import { takeRead } from './reads.js'

/** The body of a request, whose calls are still unchecked. */
export const CALLS_BODY = exactly({
  calls: list(anything),
  /**
   * A name by which the server keeps the answers to writes, for a repetition of the request. Unpredictable, because with
   * the token it opens these answers.
   */
  name: maybe(text(22, 64)),
  /** The only server that may answer, from an earlier answer. */
  server: maybe(text(1, 64)),
  /** Set for a repeated request: milliseconds since it was first sent. */
  ageMs: maybe(whole()),
})

type Fields = { readonly [name: string]: unknown }

/** The objects that a caller of `replace` had read, by pointer. */
const WITHIN = list(struct({ path: text(), object: text() }))
/** Its arrays, and the origins of their elements. */
const LISTS = struct({ tokens: list(text()), origins: list(struct({ path: text(), from: list(whole()) })) })

const isObject = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/**
 * Reads a call, and leaves its arguments for the session API to check.
 * @throws FRAME_INVALID, INVALID_DATA; LINK_VERSION for a call that this version does not have
 */
export const callFromJson = (json: unknown): Call => {
  if (!isObject(json) || typeof json.call !== 'string')
    throw new SojournError('FRAME_INVALID', 'a call is an object with the field call')
  const { call: name, options = {}, ...given } = json
  if (!Object.hasOwn(CALLS, name as string))
    throw new SojournError('LINK_VERSION', `the server has no call ${shownValue(name)}. Upgrade it`)
  const call = CALLS[name as CallName]
  const stray = Object.keys(given).find((parameter) => !call.takes.includes(parameter as Parameter))
  if (stray !== undefined || !isObject(options))
    throw new SojournError('FRAME_INVALID', `${name}: give ${[...call.takes, 'options (an object)'].join(', ')}`)
  const args = call.takes.map((parameter) => (holdsData(parameter) ? dataFromJson(given[parameter]) : given[parameter]))
  return new Call(call.name, [...args, optionsFrom(options)])
}

const optionsFrom = ({ base: json, within, lists, ...others }: Fields): object => {
  const base = json === undefined ? undefined : dataFromJson(json)
  const read = {
    ...(within !== undefined && { within: checkJson(WITHIN, within, 'FRAME_INVALID', 'within') }),
    ...(lists !== undefined && { lists: checkJson(LISTS, lists, 'FRAME_INVALID', 'lists') }),
  }
  return { ...others, ...(base && { base }), ...takeRead(base, read) }
}

const sessionToJson = (session: Session<object>, isNew: boolean): JsonSession => {
  const { id, data, createdAt, expiresAt, lastUsedAt, subject, device, auth, written } = session
  const { opensUntil, idleTimeoutMs } = session instanceof LazySession ? session : ({} as Partial<JsonSession>)
  const objects = tokensOf(data as JsonSession['data'])
  return {
    ...(isNew && { id }),
    data: dataToJson(data) as JsonSession['data'],
    ...(objects.length > 0 && { objects }),
    ...{ createdAt, expiresAt, lastUsedAt, subject, device, auth, written, opensUntil, idleTimeoutMs },
  } as JsonSession
}

/** Makes the JSON of a call's result. */
export const resultToJson = ({ gives }: CallDeclaration, result: unknown): unknown => {
  if (gives !== 'session' && gives !== 'session?' && gives !== 'new session') return result
  return result === undefined ? null : sessionToJson(result as Session<object>, gives === 'new session')
}

/** Makes the JSON of an entry of a list. */
export const itemToJson = (item: object): object =>
  'data' in item ? { ...item, data: dataToJson(item.data as object) } : item

/** Makes the JSON of an error, without its cause. */
export const errorToJson = (error: SojournError): JsonError => {
  const { code, session } = error
  return {
    ...(error as object),
    code,
    message: messageOf(error),
    ...(session !== undefined && { session: sessionToJson(session as Session<object>, true) }),
  }
}
