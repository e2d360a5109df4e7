/** Keeps a request within the sizes that its server accepts. */
import { boundedId, KEY_BYTES, TOKEN_BYTES } from '@sojourn/core/internal'
import type { ClientRequest } from './message.js'
import type { WireOptions } from './wire-options.js'

/** Shortens an overlong id, for which the server would refuse the whole frame. */
export const withBoundedId = (request: ClientRequest): ClientRequest =>
  'id' in request && boundedId(request.id) !== request.id ? { ...request, id: boundedId(request.id) } : request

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
    case 'save':
      return (
        (request.base?.length ?? 0) +
        request.edit.length +
        TOKEN_BYTES * request.objects.length +
        (request.type === 'save' ? textBytes(request.replaced) : 0) +
        replaceOptionBytes(request)
      )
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
  textBytes(options.uses?.reads) +
  textBytes(options.uses?.assigns) +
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
