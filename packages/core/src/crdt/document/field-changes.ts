/**
 * The two forms of a request's save: all its data, and the short form in which it travels to another process (ADR 69).
 *
 * An ordered field is written as one value (save-order.ts), so the owner needs neither an edit of it, nor the value
 * that the request has read: unless an overlapping write has used the field, that value is the stored one. So the short
 * form has only the new value, and that of an object or array as its text (json-text.ts). Declared fields merge,
 * and travel as edits of their earlier values.
 */
import { applyEdit, type DataEdit, editBetween, FIRST_PART, movesKeys } from './data-edit.js'
import { dataOfSlots, slotsOf } from './deferred.js'
import type { IsAssigned } from './identity.js'
import { JsonText, textIn } from './json-text.js'
import { type IsOrdered, replacesObject, withOrderedFields } from './save-order.js'
import { type Data, sameInOrder } from './value.js'

type Fields = Record<string, unknown>

/** The data that a request has read or last written, and the data that it has now. */
export interface WholeSave {
  readonly base: Data
  readonly next: Data
  /** Tells the objects that the app has assigned from those that it has edited in place. */
  readonly isAssigned: IsAssigned
}

export interface FieldChanges {
  /** Sets or deletes each changed ordered field, and edits each changed declared one. */
  readonly edit: DataEdit
  /** The earlier values of those declared fields. Undefined if they must still be the stored ones. */
  readonly base: object | undefined
  /** The ordered fields whose object the request has replaced, and not just edited. */
  readonly replaced: readonly string[]
}

/**
 * Returns the short form of a save, which decodes and compares only the fields that the request has used. Returns
 * undefined if the request has changed the order of its fields, which only the whole data can show.
 * @throws INVALID_DATA for an invalid new value
 */
export const fieldChangesOf = ({ base, next, isAssigned }: WholeSave, isOrdered: IsOrdered) => {
  const was = slotsOf(base)
  const is = slotsOf(next)
  if (movesKeys(was, is)) return undefined
  const declared: Fields = {}
  const changed: Fields = {}
  const replaced: string[] = []
  const addField = (key: string) => {
    if (!isOrdered(key)) {
      if (Object.hasOwn(was, key)) declared[key] = base[key]
    } else if (replacesObject(key, base, next, isAssigned)) replaced.push(key)
  }
  const isUnchanged = (key: string) => {
    const earlier = textIn(was[key])
    const text = textIn(is[key])
    return earlier && text ? earlier === text : sameInOrder(base[key], next[key])
  }
  for (const key of Object.keys(is)) {
    if (Object.hasOwn(was, key) && (Object.is(was[key], is[key]) || isUnchanged(key))) continue
    const text = isOrdered(key) && (is[key] instanceof JsonText ? is[key] : JsonText.of(next[key]))
    changed[key] = text || next[key]
    addField(key)
  }
  const deleted = Object.keys(was).filter((key) => !Object.hasOwn(is, key))
  for (const key of deleted) addField(key)
  const edit = editBetween(declared, changed, isAssigned) as unknown as unknown[]
  for (const key of deleted) if (isOrdered(key)) edit.push(key, ['delete'])
  return { edit: edit as unknown as DataEdit, base: declared, replaced }
}

/** Returns the top-level fields that an edit names. It may come from a hostile socket. */
export const editedFields = (edit: DataEdit): string[] => {
  const keys: string[] = []
  for (let at = FIRST_PART; Array.isArray(edit) && at < edit.length; at += 2)
    if (typeof edit[at] === 'string') keys.push(edit[at] as string)
  return keys
}

/** Returns some fields of data, and decodes none. */
const pick = (keys: Iterable<string>, dataOf: (key: string) => object): Data => {
  const part: Fields = {}
  for (const key of keys) {
    const slots = slotsOf(dataOf(key))
    if (Object.hasOwn(slots, key)) part[key] = slots[key]
  }
  return dataOfSlots(part)
}

/** Returns the data of a session that only this save has changed. The other fields keep the identities that were read. */
export const dataAfterSave = ({ base, next }: WholeSave, { edit }: FieldChanges): Data => {
  const changed = new Set(editedFields(edit))
  return pick(Object.keys(next), (key) => (changed.has(key) ? next : base))
}

/**
 * Returns the changed fields before and after a save, with the stored values where it has come without earlier ones.
 * @throws FRAME_INVALID
 */
export const applyFieldChanges = ({ edit, base }: FieldChanges, stored: Data, isOrdered: IsOrdered) => {
  const keys = editedFields(edit)
  const declared = base ?? pick(keys, (key) => (isOrdered(key) ? {} : stored))
  const ordered = withOrderedFields(undefined, isOrdered)
  const applied = applyEdit(declared, edit, (text, path) => (ordered.has(path) ? JsonText.received(text) : undefined))
  // The keys of the base get the order of `next`, so that none seems to have moved.
  const allKeys = new Set([...Object.keys(applied.next), ...keys])
  return { applied, base: pick(allKeys, (key) => (isOrdered(key) ? stored : declared)) }
}
