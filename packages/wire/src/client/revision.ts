/**
 * The data of a revision: the edit between two stored states of a session, with the identities of its new objects,
 * arrays and elements. The owner makes it, and a client that has the first state applies it (ADR 69).
 */
import {
  addItem,
  applyEdit,
  arrayTokensOf,
  copyIdentity,
  createIndexFinder,
  type Data,
  type DataEdit,
  elementIdOf,
  elementIdsOf,
  FIRST_PART,
  identifyArrays,
  identifyElements,
  isPlainObject,
  isSameObject,
  movesKeys,
  NEW,
  partsToCompare,
  tokenOfElement,
} from '@sojourn/core/internal'
import { decodeEdit, deepFreeze, encodeEdit } from './data.js'
import type { Revision } from './message.js'

type RevisedData = Pick<Revision, 'edit' | 'objects'>

/** Compares two views by reference, because they share what is unchanged. A changed item is sent whole. */
export const revisionBetween = (before: Data, after: Data): RevisedData => {
  const objects: string[] = []
  const set = (value: unknown): DataEdit => {
    arrayTokensOf(value, objects, true)
    return ['set', value]
  }
  const editOf = (was: unknown, value: unknown): DataEdit => {
    if (isPlainObject(was) && isPlainObject(value) && isSameObject(was, value)) return fieldsEdit(was, value)
    if (!Array.isArray(was) || !Array.isArray(value) || !isSameObject(was, value)) return set(value)
    const oldIds = elementIdsOf(was)
    const ids = elementIdsOf(value)
    if (!oldIds || !ids) return set(value)
    const edit: ['items', boolean] = ['items', false]
    const indexOf = createIndexFinder(oldIds)
    for (const [index, id] of ids.entries()) {
      const from = indexOf(id)
      if (from !== NEW && Object.is(was[from], value[index])) addItem(edit, from, true, undefined)
      else {
        objects.push(tokenOfElement(id))
        addItem(edit, NEW, false, set(value[index]))
      }
    }
    return edit
  }
  const fieldsEdit = (was: Record<string, unknown>, object: Record<string, unknown>): DataEdit => {
    const edit: ['fields', boolean, ...unknown[]] = ['fields', false]
    const namesAllKeys = movesKeys(was, object)
    for (const key of Object.keys(object)) {
      const old = Object.hasOwn(was, key) ? was[key] : undefined
      if (namesAllKeys || !Object.is(old, object[key])) edit.push(key, editOf(old, object[key]))
    }
    for (const key of Object.keys(was)) if (!Object.hasOwn(object, key)) edit.push(key, ['delete'])
    return edit
  }
  const edit = fieldsEdit(...partsToCompare(before, after))
  return { edit: encodeEdit(edit), objects }
}

/** Returns the revised data: frozen, and with its identities, like that of a replica. @throws FRAME_INVALID */
export const applyRevision = (data: Data, { edit: encoded, objects }: RevisedData): Data => {
  let tokenAt = 0
  const identify = (edit: DataEdit, value: unknown, was: unknown): void => {
    if (edit[0] === 'set') {
      tokenAt = identifyArrays(value, objects, tokenAt, true)
      deepFreeze(value)
    } else if (edit[0] !== 'delete') {
      copyIdentity(Object.freeze(value as object), was as object)
      if (edit[0] === 'items') identifyItems(edit, value as unknown[], elementIdsOf(was as object) ?? [])
      else
        for (let at = FIRST_PART; at < edit.length; at += 2)
          identify(edit[at + 1] as DataEdit, (value as Data)[edit[at] as string], (was as Data)[edit[at] as string])
    }
  }
  const identifyItems = (edit: DataEdit, array: unknown[], oldIds: readonly string[]): void => {
    const ids: string[] = []
    for (let at = FIRST_PART; at < edit.length; at += 3) {
      const from = edit[at] as number
      const item = edit[at + 2]
      if (typeof item === 'number') for (let index = 0; index < item; index++) ids.push(oldIds[from + index]!)
      else {
        ids.push(elementIdOf(objects[tokenAt++] ?? ''))
        identify(['set', undefined], array[ids.length - 1], undefined)
      }
    }
    identifyElements(array, ids)
  }
  const edit = decodeEdit(encoded)
  const { next } = applyEdit(data, edit)
  identify(edit, next, data)
  return next as Data
}
