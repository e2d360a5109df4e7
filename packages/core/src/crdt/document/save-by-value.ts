/**
 * The short form in which a request's save travels to another process (ADR 69).
 *
 * An ordered field is written as one value (save-order.ts), so the owner needs neither an edit of it, nor the value
 * that the request has read: unless an overlapping write has used the field, that value is the stored one. So the save
 * carries only the new value. Declared fields merge, and travel as edits of their earlier values.
 */
import { type DataEdit, editBetween, movesKeys } from './data-edit.js'
import { dataOfSlots, slotsOf } from './deferred.js'
import type { IsAssigned } from './identity.js'
import { replacesObject } from './save-order.js'
import { type Data, sameInOrder } from './value.js'

type Fields = Record<string, unknown>

export interface SaveByValue {
  /** The earlier values of the declared fields that have changed. */
  readonly base: Fields
  readonly edit: DataEdit
  /** See `FieldUses`. */
  readonly byValue: readonly string[]
  readonly replaced: readonly string[]
}

/**
 * Returns the short form of a save, which decodes and compares only the fields that the request has used. Returns
 * undefined if the request has changed the order of its fields, which only the whole data can show.
 * @throws INVALID_DATA for an invalid new value
 */
export const saveByValue = (
  base: Data,
  next: Data,
  isAssigned: IsAssigned,
  isOrdered: (key: string) => boolean,
): SaveByValue | undefined => {
  const was = slotsOf(base)
  const is = slotsOf(next)
  if (movesKeys(was, is)) return undefined
  const declared: Fields = {}
  const changed: Fields = {}
  const byValue: string[] = []
  const replaced: string[] = []
  const addField = (key: string) => {
    const earlier = Object.hasOwn(was, key) ? base[key] : undefined
    if (!isOrdered(key)) {
      if (earlier !== undefined) declared[key] = earlier
      return
    }
    byValue.push(key)
    if (replacesObject(key, earlier, changed[key], isAssigned)) replaced.push(key)
  }
  for (const key of Object.keys(is)) {
    if (Object.hasOwn(was, key) && (Object.is(was[key], is[key]) || sameInOrder(base[key], next[key]))) continue
    changed[key] = next[key]
    addField(key)
  }
  const deleted = Object.keys(was).filter((key) => !Object.hasOwn(is, key))
  for (const key of deleted) addField(key)
  const edit = editBetween(declared, changed, isAssigned) as unknown as unknown[]
  for (const key of deleted) if (isOrdered(key)) edit.push(key, ['delete'])
  return { base: declared, edit: edit as unknown as DataEdit, byValue, replaced }
}

/** Completes the base of such a save with the stored values of its ordered fields. Its keys get the order of `next`. */
export const withStoredValues = (base: Data, next: Data, byValue: readonly string[], stored: Data): Data => {
  const whole: Fields = {}
  for (const key of new Set([...Object.keys(next), ...Object.keys(base), ...byValue])) {
    const slots = slotsOf(byValue.includes(key) ? stored : base)
    if (Object.hasOwn(slots, key)) whole[key] = slots[key]
  }
  return dataOfSlots(whole)
}
