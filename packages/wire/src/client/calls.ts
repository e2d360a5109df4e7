/**
 * Converts between calls of the session API and requests of the binary client protocol. Clients build requests, and
 * servers turn them back into calls. On the wire, a call's options are in the field `choices`.
 */
import {
  CALL_NAMES,
  CALLER,
  CALLS,
  Call,
  type CallDeclaration,
  type CallName,
  type ElevateOptions,
  IF_KNOWN,
  MAX_AMR,
  MAX_EXCEPT,
  parseDuration,
  READ_AT,
  type ReplaceOptions,
  refuseOption,
  SHARD,
  tokensIn,
  WRITE_ID,
  withTruncatedLabels,
} from '@sojourn/core/internal'
import { NO_FIELDS } from '../shape.js'
import { decodeData, encodeData } from './data.js'
import { editedPart, type FieldEdit } from './field-edits.js'
import type { ClientRequest, EditRequest } from './message.js'
import { restoreReadIdentities } from './reads.js'
import {
  MAX_ASSIGNED,
  MAX_ATOMIC,
  MAX_COUNTERS,
  type WireCreateOptions,
  type WireEndReadOptions,
  type WireLockOptions,
  type WireReadOptions,
  type WireReplaceOptions,
  type WireRotateOptions,
  type WireSubjectEndOptions,
} from './shapes.js'

type RequestType = ClientRequest['type']

/** Requests whose name differs from the call's. */
const CALL_NAME_BY_REQUEST: { readonly [type in Exclude<RequestType, CallName>]: CallName } = {
  patch: 'update',
  edit: 'replace',
  scan: 'sessions',
  step: 'sessions',
  stepOf: 'sessionsOf',
}

const CALL_BY_REQUEST: { readonly [type: string]: CallDeclaration } = Object.fromEntries([
  ...CALL_NAMES.map((name) => [name, CALLS[name]]),
  ...Object.entries(CALL_NAME_BY_REQUEST).map(([type, name]) => [type, CALLS[name]]),
])

/** The declaration of the call that a request makes. */
export const callOf = ({ type }: { readonly type: RequestType }): CallDeclaration => CALL_BY_REQUEST[type]!

/** The placeholder number of a request that has not been sent yet. */
export const UNNUMBERED = 0

/** The wire options of all request types. */
export type WireOptions = WireReadOptions &
  WireCreateOptions &
  WireReplaceOptions &
  WireRotateOptions &
  WireSubjectEndOptions &
  WireLockOptions &
  WireEndReadOptions

/** Returns the wire options of a request, if its type has any. */
export const wireOptionsIn = (request: ClientRequest): WireOptions =>
  'choices' in request ? request.choices : NO_FIELDS

/** The wire name and encoding of an option, if they differ from the API's. */
interface Encoding {
  readonly wireName: string
  /** Returns undefined to omit the option. */
  readonly encode: (given: never) => unknown
}

/** @throws INVALID_OPTION */
const checkCount = <T>(option: string, max: number, noun: string, items: readonly T[]): readonly T[] =>
  items.length > max ? refuseOption(option, `has ${items.length} ${noun}. Give at most ${max}`) : items

const checkPointerCount = (option: string, max: number, given: readonly string[]): readonly string[] =>
  checkCount(option, max, 'pointers', given)

const encodeAuth = (auth: WireCreateOptions['auth']) => {
  checkCount('auth.amr', MAX_AMR, 'methods', auth?.amr ?? [])
  return withTruncatedLabels({ auth }).auth
}

const duration = (option: string): Encoding => ({
  wireName: `${option}Ms`,
  encode: (given) => parseDuration(given, option),
})

const ENCODINGS: { readonly [option: string]: Encoding } = {
  timeout: duration('timeout'),
  idleTimeout: duration('idleTimeout'),
  maxLifetime: duration('maxLifetime'),
  // Without a grace, servers of all versions use zero.
  grace: { wireName: 'graceMs', encode: (grace: unknown) => (grace === 0 ? undefined : parseDuration(grace, 'grace')) },
  touch: { wireName: 'touch', encode: (touch: boolean) => (touch ? undefined : false) },
  sid: { wireName: 'sid', encode: (sid: string) => sid || undefined },
  except: {
    wireName: 'except',
    encode: (except: string[]) => checkCount('except', MAX_EXCEPT, 'handles', [...new Set(except)]),
  },
  atomic: { wireName: 'atomic', encode: (paths: string[]) => checkPointerCount('atomic', MAX_ATOMIC, paths) },
  merge: {
    wireName: 'merge',
    encode: (paths: string[]) => (paths.length === 0 ? undefined : checkPointerCount('merge', MAX_ATOMIC, paths)),
  },
  assigned: {
    wireName: 'assigned',
    encode: (paths: string[]) => (paths.length === 0 ? undefined : checkPointerCount('assigned', MAX_ASSIGNED, paths)),
  },
  within: {
    wireName: 'within',
    encode: (within: NonNullable<WireReplaceOptions['within']>) => within.slice(0, MAX_ASSIGNED),
  },
  // These are sent as fields of the request itself.
  base: { wireName: 'base', encode: () => undefined },
  counters: { wireName: 'counters', encode: () => undefined },
  device: { wireName: 'device', encode: (device: string) => withTruncatedLabels({ device }).device },
  auth: { wireName: 'auth', encode: encodeAuth },
}

/** The wire names of internal options, which apps cannot set. */
const INTERNAL_OPTIONS: readonly (readonly [wireName: string, option: symbol])[] = [
  ['ifKnown', IF_KNOWN],
  ['unlessAfter', READ_AT],
  ['writeId', WRITE_ID],
  ['shard', SHARD],
]

/**
 * Encodes the options of a call.
 * @param options must have passed {@link checkCall}
 * @throws INVALID_OPTION for more than a request can hold
 */
export const wireOptionsOf = (options: object | undefined): WireOptions => {
  if (options === undefined) return NO_FIELDS
  const choices: { [name: string]: unknown } = {}
  for (const name in options) {
    const given = (options as { readonly [name: string]: unknown })[name]
    if (given === undefined) continue
    const encoding = ENCODINGS[name]
    if (encoding === undefined) choices[name] = given
    else choices[encoding.wireName] = encoding.encode(given as never)
  }
  for (const [wireName, symbol] of INTERNAL_OPTIONS)
    if (symbol in options) choices[wireName] = (options as Fields)[symbol]
  return choices as WireOptions
}

/** A request, or options, by the names of their fields. */
type Fields = { [field: string | symbol]: unknown }

const isData = (parameter: string): boolean => parameter === 'data' || parameter === 'patch' || parameter === 'next'

/**
 * Builds the request for a call. Its arguments, and a few options, become fields of the same names.
 * @param args checked, without the options
 * @param given the options, checked
 * @throws INVALID_OPTION for more than a request can hold
 */
export const requestOf = (
  { name, parameters, options }: CallDeclaration,
  args: readonly unknown[],
  given?: object,
): ClientRequest => {
  const request: Fields = { type: name === 'update' ? 'patch' : name, number: UNNUMBERED }
  for (let at = 0; at < parameters.length; at++)
    request[parameters[at]!] = isData(parameters[at]!) ? encodeData(args[at] as object) : args[at]
  if (options.rules.size === 0) return request as ClientRequest
  const { subject, base, counters = [] } = (given ?? NO_FIELDS) as ElevateOptions & ReplaceOptions
  if (name === 'elevate') request.subject = subject
  else if (name === 'replace') {
    request.base = base === undefined || base === null ? undefined : encodeData(base)
    request.counters = checkPointerCount('counters', MAX_COUNTERS, counters)
  }
  request.choices = wireOptionsOf(given)
  return request as ClientRequest
}

/**
 * Builds the compact request for a `replace` that changes only a few scalars.
 * @param at the position of `base`, if the client has that whole state
 * @throws INVALID_OPTION for more than a request can hold
 */
export const editRequestOf = (
  id: string,
  base: object,
  at: string | undefined,
  edits: readonly FieldEdit[],
  options: ReplaceOptions | undefined,
): EditRequest => {
  const counters = checkPointerCount('counters', MAX_COUNTERS, options?.counters ?? [])
  let choices = wireOptionsOf(options)
  if (choices.assigned || edits.some(({ path }) => path.length > 1)) {
    const within = tokensIn(base, editedPart(edits, 'was')).map(([path, object]) => ({ path, object }))
    choices = Object.assign({}, choices, { assigned: undefined, within })
  }
  return { type: 'edit', number: UNNUMBERED, id, at, edits, counters, choices }
}

/** The names of options, by their wire names. */
const OPTION_BY_WIRE_NAME: { readonly [wireName: string]: string | symbol } = Object.fromEntries([
  ...Object.entries(ENCODINGS).map(([option, { wireName }]) => [wireName, option]),
  ...INTERNAL_OPTIONS,
])

/**
 * Builds the call that a request stands for.
 * @param caller identifies the client, for a call that may wait for other regions
 * @throws FRAME_INVALID for malformed data
 */
export const callFromRequest = (request: ClientRequest, caller: object | undefined): Call => {
  const { name, parameters } = callOf(request)
  const fields = request as Fields
  const args =
    request.type === 'edit'
      ? [request.id, editedPart(request.edits, 'is')]
      : parameters.map((parameter) =>
          isData(parameter) ? decodeData(fields[parameter] as Uint8Array) : fields[parameter],
        )
  if (!('choices' in request)) return new Call(name, args)
  const choices: WireOptions = request.choices
  const options: Fields = {}
  for (const wireName in choices)
    if (wireName !== 'within' && wireName !== 'lists')
      options[OPTION_BY_WIRE_NAME[wireName] ?? wireName] = choices[wireName as keyof WireOptions]
  if (caller !== undefined) options[CALLER] = caller
  if (request.type === 'elevate') options.subject = request.subject
  else if (request.type === 'replace' || request.type === 'edit') {
    options.counters = request.counters
    if (request.type === 'edit') options.base = editedPart(request.edits, 'was')
    else if (request.base !== undefined) options.base = decodeData(request.base)
    Object.assign(options, restoreReadIdentities(options.base, choices))
  }
  // An empty subject means that the `sid` alone selects the sessions.
  else if (request.type === 'endSubject' && request.subject === '' && choices.sid !== undefined) args[0] = undefined
  args.push(options)
  return new Call(name, args)
}
