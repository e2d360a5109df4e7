/**
 * Converts between calls of the session API and requests of the binary client protocol. Clients build requests, and
 * servers turn them back into calls. On the wire, a call's options are in the field `choices`.
 */
import {
  BATCH,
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

/** Returns the declaration of the call that a request makes. */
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

export const wireOptionsIn = (request: ClientRequest): WireOptions =>
  'choices' in request ? request.choices : NO_FIELDS

/** The wire name and encoding of an option, if they differ from the API's. */
interface Encoding {
  readonly wireName: string
  /** Returns undefined to omit the option. */
  readonly encode: (value: never) => unknown
}

/** @throws INVALID_OPTION */
const checkCount = <T>(option: string, max: number, noun: string, items: readonly T[]): readonly T[] =>
  items.length > max ? refuseOption(option, `has ${items.length} ${noun}. Give at most ${max}`) : items

const checkPointerCount = (option: string, max: number, pointers: readonly string[]): readonly string[] =>
  checkCount(option, max, 'pointers', pointers)

const encodeAuth = (auth: WireCreateOptions['auth']) => {
  checkCount('auth.amr', MAX_AMR, 'methods', auth?.amr ?? [])
  return withTruncatedLabels({ auth }).auth
}

const durationEncoding = (option: string): Encoding => ({
  wireName: `${option}Ms`,
  encode: (value) => parseDuration(value, option),
})

const ENCODINGS: { readonly [option: string]: Encoding } = {
  timeout: durationEncoding('timeout'),
  idleTimeout: durationEncoding('idleTimeout'),
  maxLifetime: durationEncoding('maxLifetime'),
  // A grace of zero is omitted, because zero is the default of servers of all versions.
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
  ['batch', BATCH],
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
    const value = (options as { readonly [name: string]: unknown })[name]
    if (value === undefined) continue
    const encoding = ENCODINGS[name]
    if (encoding === undefined) choices[name] = value
    else choices[encoding.wireName] = encoding.encode(value as never)
  }
  for (const [wireName, symbol] of INTERNAL_OPTIONS)
    if (symbol in options) choices[wireName] = (options as Fields)[symbol]
  return choices as WireOptions
}

/** A request or a set of options, indexed by field name. */
type Fields = { [field: string | symbol]: unknown }

const holdsData = (parameter: string): boolean => parameter === 'data' || parameter === 'patch' || parameter === 'next'

/**
 * Builds the request for a call. Its arguments, and a few options, become fields of the same names.
 * @param args the validated arguments, without the options
 * @param callOptions the validated options
 * @throws INVALID_OPTION for more than a request can hold
 */
export const requestOf = (
  { name, parameters, options }: CallDeclaration,
  args: readonly unknown[],
  callOptions?: object,
): ClientRequest => {
  const request: Fields = { type: name === 'update' ? 'patch' : name, number: UNNUMBERED }
  for (let index = 0; index < parameters.length; index++)
    request[parameters[index]!] = holdsData(parameters[index]!) ? encodeData(args[index] as object) : args[index]
  if (options.rules.size === 0) return request as ClientRequest
  const { subject, base, counters = [] } = (callOptions ?? NO_FIELDS) as ElevateOptions & ReplaceOptions
  if (name === 'elevate') request.subject = subject
  else if (name === 'replace') {
    request.base = base === undefined || base === null ? undefined : encodeData(base)
    request.counters = checkPointerCount('counters', MAX_COUNTERS, counters)
  }
  request.choices = wireOptionsOf(callOptions)
  return request as ClientRequest
}

/**
 * Builds the compact request for a `replace` that changes only a few scalars.
 * @param basePosition the write position of `base`, if the client has that whole state and can apply a delta to it
 * @throws INVALID_OPTION for more than a request can hold
 */
export const editRequestOf = (
  id: string,
  base: object,
  basePosition: string | undefined,
  edits: readonly FieldEdit[],
  options: ReplaceOptions | undefined,
): EditRequest => {
  const counters = checkPointerCount('counters', MAX_COUNTERS, options?.counters ?? [])
  let choices = wireOptionsOf(options)
  // `within` says which objects the client has read, so that each edit applies to that object and no replacement.
  if (choices.assigned || edits.some(({ path }) => path.length > 1)) {
    const within = tokensIn(base, editedPart(edits, 'was')).map(([path, object]) => ({ path, object }))
    choices = Object.assign({}, choices, { assigned: undefined, within })
  }
  return { type: 'edit', number: UNNUMBERED, id, at: basePosition, edits, counters, choices }
}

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
          holdsData(parameter) ? decodeData(fields[parameter] as Uint8Array) : fields[parameter],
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
