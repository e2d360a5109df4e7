/**
 * Restores, on the server, what a client knew about the data that it read before a `replace`. Each object and array has
 * an identity, so that an edit applies to the object that was read, and not to one that has replaced it since.
 */
import { identifyArrays, identifyAt, isPlainObject, ORIGINS } from '@sojourn/core/internal'
import type { WireReplaceOptions } from './shapes.js'

/**
 * Attaches identities to the objects and arrays of `base`, which keep them if the call is forwarded.
 * @returns extra options for the call: each array element's index in `base`, or -1 if it is unknown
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
