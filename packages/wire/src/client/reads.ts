/**
 * Restores, on the server, what a client knew about the data that it read before a `replace`: the identities of its
 * objects and arrays, and the origins of array elements.
 */
import { identifyArrays, identifyAt, isPlainObject, ORIGINS } from '@sojourn/core/internal'
import type { WireReplaceOptions } from './shapes.js'

/**
 * Attaches identities to the objects and arrays of a received base. They keep them if the call is forwarded to another
 * process.
 * @returns additional options for the call
 */
export const restoreReadIdentities = (
  base: unknown,
  { within = [], lists }: Pick<WireReplaceOptions, 'within' | 'lists'>,
): object => {
  if (!isPlainObject(base)) return {}
  for (const { path, object } of within) identifyAt(base, path, object)
  if (lists === undefined) return {}
  identifyArrays(base, lists.tokens)
  return { [ORIGINS]: new Map(lists.origins.map(({ path, from }) => [path, from.map((position) => position - 1)])) }
}
