/**
 * Determines what a request needs from its server: which capabilities, and how many bytes. A client uses this to adapt
 * requests to an older server, or to refuse them before they are sent.
 */
import { boundedId, type Capability, KEY_BYTES, TOKEN_BYTES } from '@sojourn/core/internal'
import { NO_FIELDS } from '../shape.js'
import { CALL_CAPABILITIES } from './call-capabilities.js'
import { baseIn, callOf, type PendingEdits } from './calls.js'
import { decodeEdit, encodeData } from './data.js'
import type { ClientCapability, ClientRequest } from './message.js'
import { toTwoCopies } from './two-copies.js'
import { OPTION_CODECS, type WireOptions } from './wire-options.js'

type HasCapability = (capability: ClientCapability) => boolean

/** The capabilities of the requests that are later forms of `replace`. */
const CAPABILITY_BY_REQUEST: { readonly [type in ClientRequest['type']]?: ClientCapability } = {
  edit: 'edits',
  edits: 'dataEdits',
}

/** True if a server needs the capability for this request. */
export const needsCapability = (request: ClientRequest, capability: ClientCapability): boolean => {
  const { name, since } = callOf(request)
  if (since?.name === capability || CAPABILITY_BY_REQUEST[request.type] === capability) return true
  return 'options' in request && request.options !== NO_FIELDS && OPTION_CODECS[name].needs(request.options, capability)
}

/** Removes the options that need a capability, for a server without it. */
export const withoutCapability = (request: ClientRequest, capability: ClientCapability): ClientRequest =>
  'options' in request
    ? { ...request, options: OPTION_CODECS[callOf(request).name].without(request.options, capability) }
    : request

/** Rewrites `edits` as the equivalent `replace`, for a server without the capability `dataEdits`. */
const asReplace = (request: PendingEdits): ClientRequest => {
  const complete = request.base ? request : request.withBase()
  const { number, id, edit, counters } = request
  const copies = toTwoCopies(baseIn(complete), decodeEdit(edit))
  const options = { ...request.options, ...copies.options }
  return { type: 'replace', number, id, base: complete.base, next: encodeData(copies.next), counters, options }
}

/** The capabilities whose options are dropped for a server that lacks them. */
const DROPPABLE = CALL_CAPABILITIES.filter(({ lacking }) => lacking === undefined).map(({ name }) => name)

/** The capabilities without which a call is refused. The latest is first, because an error should name that one. */
const REQUIRED = CALL_CAPABILITIES.filter(({ lacking }) => lacking !== undefined).sort(
  (a, b) => (b.version ?? 0) - (a.version ?? 0),
)

/** Adapts a request to the server, and shortens an overlong id, for which the server would refuse the whole frame. */
export const adaptToServer = (request: ClientRequest, hasCapability: HasCapability): ClientRequest => {
  if (!('options' in request)) return request
  let adapted: ClientRequest =
    request.type === 'edits' && !hasCapability('dataEdits') ? asReplace(request as PendingEdits) : request
  for (const capability of DROPPABLE)
    if (!hasCapability(capability) && needsCapability(adapted, capability))
      adapted = withoutCapability(adapted, capability)
  return 'id' in adapted && boundedId(adapted.id) !== adapted.id ? { ...adapted, id: boundedId(adapted.id) } : adapted
}

/** Returns a capability that the server lacks, and without which it would misunderstand the request. */
export const missingCapability = (request: ClientRequest, hasCapability: HasCapability): Capability | undefined => {
  for (const capability of REQUIRED)
    if (!hasCapability(capability.name) && needsCapability(request, capability.name)) return capability
  return undefined
}

/** Returns the size of a request's variable parts: data and pointers. */
export const dataBytes = (request: ClientRequest): number => {
  switch (request.type) {
    case 'create':
      return request.data.length + textBytes(request.options.atomic) + textBytes(request.options.merge)
    case 'patch':
    case 'updateHandle':
      return request.patch.length + textBytes(request.options.atomic) + textBytes(request.options.merge)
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
      return Buffer.byteLength(request.path) + textBytes(request.options.atomic) + textBytes(request.options.merge)
    case 'endSubject':
      return Buffer.byteLength(request.subject) + KEY_BYTES * (request.options.except?.length ?? 0)
    default:
      return 0
  }
}

const replaceOptionBytes = ({ counters, options }: { counters: readonly string[]; options: WireOptions }): number =>
  textBytes(counters) +
  textBytes(options.atomic) +
  textBytes(options.assigned) +
  textBytes(options.merge) +
  listBytes(options.lists) +
  (options.mergedEntries?.length ?? 0)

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
