/**
 * Determines what a request needs from its server: which capabilities, and how many bytes. A client uses this to adapt
 * requests to an older server, or to refuse them before they are sent.
 */
import { boundedId, KEY_BYTES, TOKEN_BYTES } from '@sojourn/core/internal'
import { NO_FIELDS } from '../shape.js'
import { baseIn, type PendingEdits } from './calls.js'
import { decodeEdit, encodeData } from './data.js'
import type { ClientCapability, ClientRequest, FromClient, WireOptions } from './message.js'
import { toTwoCopies } from './two-copies.js'

/** The capability that a server needs to understand each request. */
const CAPABILITY_BY_REQUEST: { readonly [type in FromClient['type']]?: ClientCapability } = {
  elevate: 'identity',
  isLive: 'identity',
  endHandle: 'identity',
  endOthers: 'identity',
  endSubject: 'identity',
  sessionsOf: 'identity',
  stepOf: 'identity',
  turn: 'turns',
  recentEnds: 'recentEnds',
  edit: 'edits',
  edits: 'dataEdits',
}
const IDENTITY_REASONS: ReadonlySet<unknown> = new Set(['displaced', 'reused'])

/** The capability that a server needs to understand each wire option. */
const CAPABILITY_BY_OPTION: { readonly [option in keyof WireOptions]: ClientCapability } = {
  atomic: 'objects',
  assigned: 'objects',
  within: 'objects',
  merge: 'lists',
  lists: 'lists',
  subject: 'identity',
  device: 'identity',
  auth: 'identity',
  after: 'identity',
  graceMs: 'identity',
  sid: 'providerSessions',
  loggedInAt: 'formerLogins',
  rebind: 'storedLogins',
  nextId: 'nextIds',
  unlessAfter: 'grants',
  ifKnown: 'grants',
  writeId: 'routing',
  shard: 'routing',
  batch: 'batches',
}

/** True if a server needs the capability for this message. */
export const needsCapability = (message: FromClient, capability: ClientCapability): boolean => {
  if (CAPABILITY_BY_REQUEST[message.type] === capability) return true
  if (!('choices' in message) || message.choices === NO_FIELDS) return false
  const choices: WireOptions = message.choices
  if (capability === 'identity' && IDENTITY_REASONS.has(choices.reason)) return true
  if (capability === 'providerSessions' && choices.auth?.sid !== undefined) return true
  let name: keyof WireOptions
  for (name in choices) if (CAPABILITY_BY_OPTION[name] === capability && choices[name] !== undefined) return true
  return false
}

/** Removes the options that need a capability, for a server without it. */
export const withoutCapability = (message: FromClient, capability: ClientCapability): FromClient => {
  const { auth, ...otherChoices } = (message as { readonly choices: WireOptions }).choices
  const choices = Object.entries(otherChoices).filter(
    ([name]) => CAPABILITY_BY_OPTION[name as keyof WireOptions] !== capability,
  )
  const { sid, ...authWithoutSid } = auth ?? {}
  const adaptedAuth = capability === 'providerSessions' ? authWithoutSid : { ...authWithoutSid, sid }
  return { ...message, choices: { ...Object.fromEntries(choices), ...(auth && { auth: adaptedAuth }) } } as FromClient
}

/** Rewrites `edits` as the equivalent `replace`, for a server without the capability `dataEdits`. */
const asReplace = (request: PendingEdits): FromClient => {
  const complete = request.base ? request : request.withBase()
  const { number, id, edit, counters } = request
  const copies = toTwoCopies(baseIn(complete), decodeEdit(edit))
  const choices = { ...request.choices, ...copies.choices }
  return { type: 'replace', number, id, base: complete.base, next: encodeData(copies.next), counters, choices }
}

/**
 * Capabilities whose options are dropped for a server that lacks them. Without:
 * - `objects`, the server decides itself which objects were replaced whole
 * - `lists`, it writes arrays whole
 * - `providerSessions`, all sessions of the user end
 * - `formerLogins`, the login counts as new
 * - `nextIds`, the new id of a login is lost with its answer
 * - `routing`, a write is not retried
 * - `batches`, a call can overtake one that a pausing shard has refused
 */
const DROPPABLE: readonly ClientCapability[] = [
  'objects',
  'lists',
  'providerSessions',
  'formerLogins',
  'nextIds',
  'routing',
  'batches',
]

/** Adapts a message to the server, and shortens an overlong id, for which the server would refuse the whole frame. */
export const adaptToServer = (
  message: FromClient,
  hasCapability: (capability: ClientCapability) => boolean,
): FromClient => {
  if (!('choices' in message)) return message
  let adapted: FromClient =
    message.type === 'edits' && !hasCapability('dataEdits') ? asReplace(message as PendingEdits) : message
  for (const capability of DROPPABLE)
    if (!hasCapability(capability) && needsCapability(adapted, capability))
      adapted = withoutCapability(adapted, capability)
  return 'id' in adapted && boundedId(adapted.id) !== adapted.id ? { ...adapted, id: boundedId(adapted.id) } : adapted
}

/** Returns the size of a request's variable parts: data and pointers. */
export const dataBytes = (request: ClientRequest): number => {
  switch (request.type) {
    case 'create':
      return request.data.length + textBytes(request.choices.atomic) + textBytes(request.choices.merge)
    case 'patch':
      return request.patch.length + textBytes(request.choices.atomic) + textBytes(request.choices.merge)
    case 'replace':
      return (request.base?.length ?? 0) + request.next.length + replaceOptionBytes(request)
    case 'edits':
      return (
        (request.base?.length ?? 0) +
        request.edit.length +
        TOKEN_BYTES * request.objects.length +
        replaceOptionBytes(request)
      )
    case 'edit':
      return Buffer.byteLength(JSON.stringify(request.edits)) + replaceOptionBytes(request)
    case 'increment':
      return Buffer.byteLength(request.path)
    case 'endSubject':
      return Buffer.byteLength(request.subject) + KEY_BYTES * (request.choices.except?.length ?? 0)
    default:
      return 0
  }
}

const replaceOptionBytes = ({ counters, choices }: { counters: readonly string[]; choices: WireOptions }): number =>
  textBytes(counters) +
  textBytes(choices.atomic) +
  textBytes(choices.assigned) +
  textBytes(choices.merge) +
  listBytes(choices.lists)

/** The packed sizes of an array's identity with its header, and of the largest index. */
const LISTED_TOKEN_BYTES = TOKEN_BYTES + 2
const INDEX_BYTES = 3

const listBytes = (lists: WireOptions['lists']): number =>
  lists?.origins.reduce(
    (bytes, { path, from }) => bytes + Buffer.byteLength(path) + INDEX_BYTES * from.length,
    LISTED_TOKEN_BYTES * lists.tokens.length,
  ) ?? 0

const textBytes = (texts: readonly string[] = []): number => {
  let bytes = 0
  for (const text of texts) bytes += Buffer.byteLength(text)
  return bytes
}
