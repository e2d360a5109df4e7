/** Runs the function that an app gives to `update`, on a mutable copy of the session's data: the *draft*. */

import { SojournError } from '../../base/errors/errors.js'
import { isThenable } from '../../base/task.js'
import { assignedBy, type IsAssigned, isContainer, selfAsSource } from './identity.js'
import { checkTopLevel, type Data, mutableCopy } from './value.js'

export interface DraftResult {
  readonly next: Record<string, unknown>
  /** False if the function has returned new data, which replaces all fields. */
  readonly isDraft: boolean
  /** Distinguishes assigned objects from changed ones. */
  readonly isAssigned: IsAssigned
}

/** The stored object or array for each one that the draft began with. */
type Originals = ReadonlyMap<unknown, object>

/**
 * Returns the data that a draft function asks for: its draft, or the new data that it returns.
 * @param traps observe the function's use of the draft
 * @throws INVALID_OPTION for an async function, because data could change between its read and its write; INVALID_DATA
 * if the new data is not a plain object; and the function's own errors
 */
export const runDraft = <T extends object>(
  data: Data,
  draftFunction: (draft: T) => unknown,
  traps?: ProxyHandler<T>,
): DraftResult => {
  const originals = new Map<object, object>()
  const draft = mutableCopy(data, (copy, original) => originals.set(copy, original)) as T
  const argument = traps ? new Proxy(draft, traps) : draft
  const returned = draftFunction(argument)
  const result = returned === argument ? draft : returned
  if (isThenable(result))
    throw new SojournError('INVALID_OPTION', 'update: the draft function must not be async. Read first, then update', {
      option: 'update',
    })
  const next = checkTopLevel(nextData(draft, result, originals))
  return {
    next,
    isDraft: next === draft,
    isAssigned: assignedBy((copy) => originals.get(copy), selfAsSource),
  }
}

/**
 * Chooses between the draft and the function's result. An arrow function without braces, such as
 * `(draft) => (draft.prefs = {})`, returns a part of the draft by accident, and that must not replace the session.
 */
const nextData = (draft: object, result: unknown, originals: Originals): unknown => {
  if (result === undefined || result === draft) return draft
  if (typeof result !== 'object')
    throw new SojournError(
      'INVALID_DATA',
      `update: the function returned a ${typeof result}, but the data of a session must be a plain object. To change the draft, put braces around the body of the function`,
      { path: '' },
    )
  const isPart = result !== null && (originals.has(result) || contains(draft, result))
  return isPart ? draft : result
}

/** True if `part` is anywhere inside the draft. Each object is visited once, because the draft may have a cycle. */
const contains = (draft: object, part: object): boolean => {
  const containers = new Set([draft])
  for (const container of containers)
    for (const value of Object.values(container)) {
      if (value === part) return true
      if (isContainer(value)) containers.add(value)
    }
  return false
}
