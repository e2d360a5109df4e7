/** Passes on what a caller of `replace` says about the data that it had read. */
import { identifyArrays, identifyAt, isPlainObject, ORIGINS } from '@sojourn/core/internal'
import type { WireReplaceOptions } from './shapes.js'

/**
 * Gives the objects and arrays of a received base their identities, which they keep if the call goes on to another
 * process.
 * @returns further options of the call
 */
export const takeRead = (
  base: unknown,
  { within = [], lists }: Pick<WireReplaceOptions, 'within' | 'lists'>,
): object => {
  if (!isPlainObject(base)) return {}
  for (const { path, object } of within) identifyAt(base, path, object)
  if (lists === undefined) return {}
  identifyArrays(base, lists.tokens)
  return { [ORIGINS]: new Map(lists.origins.map(({ path, from }) => [path, from.map((place) => place - 1)])) }
}
