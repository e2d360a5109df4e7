/**
 * Applies the option `only`, to an export and to a merge. With `/profile/name`, the field `name` is *selected*, and the
 * object `profile` is only *on the way* to it: a document can neither see its other fields, nor replace or delete it.
 */
import { childOf, copyIdentity, isPlainObject, keysOf, type Pointer, refuseOption } from '@sojourn/core/internal'
import { copyCounterKeys, type DocumentFields, fieldOf, isUnedited } from './document-data.js'

/** For each pointer, the keys that remain below an object. `*` stands for any key. */
export type FieldSelection = readonly (readonly string[])[]

export const selectionOf = (only: readonly Pointer[]): FieldSelection => only.map(keysOf)

export const below = (selection: FieldSelection, key: string): FieldSelection =>
  selection.filter(([first]) => first === key || first === '*').map((keys) => keys.slice(1))

export const isSelected = (selection: FieldSelection): boolean => selection.some((keys) => keys.length === 0)

/** A merge could not add or remove an item of which it may change only a part. @throws INVALID_OPTION */
const checkOnTheWay = (value: unknown, path: Pointer): void => {
  if (Array.isArray(value)) refuseOption('only', `leads into the array ${path}. Name the whole array`)
}

/** Returns the selected fields of a session's data, with the objects on the way to them. @throws INVALID_OPTION */
export const select = (data: DocumentFields, selection: FieldSelection, path: Pointer = ''): DocumentFields => {
  const selected: DocumentFields = {}
  for (const [key, value] of Object.entries(data)) {
    const inner = below(selection, key)
    if (inner.length === 0) continue
    if (isSelected(inner)) {
      selected[key] = value
      continue
    }
    checkOnTheWay(value, childOf(path, key))
    if (isPlainObject(value)) selected[key] = select(value, inner, childOf(path, key))
  }
  copyIdentity(selected, data)
  return selected
}

/** Two states of the same data. */
export interface DataVersions {
  readonly base: DocumentFields
  readonly next: DocumentFields
}

/** Sets or deletes a field. An assignment would take the key `__proto__` for the prototype. */
const setField = (object: DocumentFields, key: string, value: unknown): void => {
  if (value === undefined) delete object[key]
  else Object.defineProperty(object, key, { value, enumerable: true, writable: true, configurable: true })
}

const objectAt = (object: DocumentFields, key: string): DocumentFields => {
  const value = fieldOf(object, key)
  return isPlainObject(value) ? value : {}
}

/**
 * Returns two states of the whole session that differ only where the document has changed a selected field. The other
 * fields are needed because an atomic object is written whole.
 * @throws INVALID_OPTION
 */
export const graft = (
  current: DocumentFields,
  document: DataVersions,
  selection: FieldSelection,
  path: Pointer = '',
): DataVersions => {
  const base = { ...current }
  const next = { ...current }
  for (const key of Object.keys({ ...document.base, ...document.next })) {
    const inner = below(selection, key)
    const was = fieldOf(document.base, key)
    const value = fieldOf(document.next, key)
    if (inner.length === 0 || isUnedited(was, value)) continue
    if (isSelected(inner)) {
      setField(base, key, was)
      setField(next, key, value)
      continue
    }
    const stored = fieldOf(current, key)
    checkOnTheWay(stored, childOf(path, key))
    const versions = { base: objectAt(document.base, key), next: objectAt(document.next, key) }
    if (isPlainObject(stored)) {
      const grafted = graft(stored, versions, inner, childOf(path, key))
      setField(base, key, grafted.base)
      setField(next, key, grafted.next)
    } else if ((stored === undefined || stored === null) && !isPlainObject(was)) {
      // The object is new. One that the session has deleted must not return.
      const created = graft({}, versions, inner, childOf(path, key)).next
      if (Object.keys(created).length > 0) setField(next, key, created)
    }
  }
  copyIdentity(base, current)
  copyIdentity(base, document.base)
  copyCounterKeys(base, document.base)
  copyCounterKeys(next, document.next)
  return { base, next }
}
