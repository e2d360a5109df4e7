/**
 * The form of a write in the JSON protocol: the part of the data that was read (`base`), the same part as it is now
 * (`next`), and their identities and lineage as options. Edge functions bundle this file, so it must not need Node.js.
 */
import { applyEdit, arrayTokensOf, identifyArrays, identifyAt, isPlainObject, tokensIn } from '@sojourn/core/edge'
import type { DataEdit, Lineage } from '@sojourn/core/internal'

/** The most pointers in `assigned` and `within`. Further objects count as edited in place, and have no identity. */
export const MAX_ASSIGNED = 1_024

/** The options that tell a server what the two copies do not show. */
interface CopyOptions {
  readonly assigned?: readonly string[] | undefined
  readonly within?: readonly { readonly path: string; readonly object: string }[] | undefined
  readonly lists?:
    | { readonly tokens: readonly string[]; readonly origins: readonly { path: string; from: readonly number[] }[] }
    | undefined
}

/** Converts an edit to this form. @param base the result of `partRead` */
export const toTwoCopies = (base: object, edit: DataEdit) => {
  const { next, assigned, origins } = applyEdit(base, edit)
  const within = tokensIn(base)
  const tokens = arrayTokensOf(base)
  // Indexes are counted from 1 on the wire, where 0 is a new element.
  const indexes = [...origins].map(([path, from]) => ({ path, from: from.map((index) => index + 1) }))
  const options = {
    assigned: assigned.length === 0 ? undefined : assigned.slice(0, MAX_ASSIGNED),
    within: within.length === 0 ? undefined : within.slice(0, MAX_ASSIGNED),
    lists: tokens.length === 0 ? undefined : { tokens, origins: indexes },
  }
  return { next, options }
}

/** On the server: gives the objects and arrays of `base` their identities, and returns the lineage if it was sent. */
export const fromTwoCopies = (
  base: unknown,
  { within = [], lists, assigned = [] }: CopyOptions,
): Lineage | undefined => {
  if (!isPlainObject(base)) return undefined
  for (const { path, object } of within) identifyAt(base, path, object)
  if (lists === undefined) return undefined
  identifyArrays(base, lists.tokens)
  const origins = new Map(lists.origins.map(({ path, from }) => [path, from.map((position) => position - 1)]))
  return { assigned, origins }
}
