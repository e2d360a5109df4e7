/**
 * Tells Sojourn which stored objects and items a document has edited, for a document that was merged before.
 *
 * An export carries the identities of its data, so its first merge is like the save of a slow request. A later merge
 * starts from a state that the session never had. There, an object or item keeps its identity if Automerge says that it
 * is the exported one. Items that the document has added are looked up in the session (list-items.ts).
 */
import { copyIdentity, identifyElements, idsOf, isPlainObject, UNKNOWN_ELEMENT } from '@sojourn/core/internal'
import { fieldOf, haveSameObjectId, haveSameWrite, originsIn } from './document-data.js'
import { findAddedItems, holdsItem } from './list-items.js'

/** @param exported the same list in the export, if it was there */
const identifyItems = (base: readonly unknown[], exported: readonly unknown[], stored: readonly unknown[]): void => {
  const exportedIds = idsOf(exported)
  const storedItems = new Map(idsOf(stored).map((id, index) => [id, stored[index]]))
  const origins = originsIn(exported, base)
  const ids = origins.map((origin, index) => {
    const id = exportedIds[origin]
    if (id === undefined || holdsItem(storedItems.get(id), base[index])) return id
    // An edited text, or an item that got its exported value back, counts as added: it may be in another element by now.
    const isEditedText = typeof base[index] === 'string' && base[index] !== exported[origin]
    return !isEditedText && haveSameWrite(exported, origin, base, index) ? id : undefined
  })
  const takenIds = new Set(ids)
  const freeIds = [...storedItems.keys()].filter((id) => !takenIds.has(id))
  const addedIndexes = [...base.keys()].filter((index) => ids[index] === undefined)
  const matches = findAddedItems(
    freeIds.map((id) => storedItems.get(id)),
    addedIndexes.map((index) => base[index]),
  )
  for (const [at, index] of addedIndexes.entries()) ids[index] = freeIds[matches[at]!]
  // Without a match, such an item is in its exported element, which a request has changed.
  const foundIds = new Set(ids)
  const unusedIds = exportedIds.map((id) => (foundIds.has(id) ? undefined : id))
  const elementIds = ids.map((id, index) => id ?? unusedIds[origins[index]!] ?? UNKNOWN_ELEMENT)
  identifyElements(base, elementIds)
  for (const [index, item] of base.entries())
    identify(item, exported[origins[index]!], storedItems.get(elementIds[index]!))
}

/**
 * Gives identities to the state from which a later merge starts.
 * @param exported the value in the same place of the export, with its identities
 * @param stored the value in the same place of the session
 */
export const identify = (base: unknown, exported: unknown, stored: unknown): void => {
  const isExported = haveSameObjectId(base, exported)
  if (isPlainObject(base)) {
    if (isExported) copyIdentity(base, exported as object)
    for (const [key, value] of Object.entries(base))
      identify(value, isExported ? fieldOf(exported, key) : undefined, fieldOf(stored, key))
  } else if (Array.isArray(base) && Array.isArray(stored)) {
    copyIdentity(base, isExported ? (exported as object) : stored)
    identifyItems(base, isExported ? (exported as unknown[]) : [], stored)
  }
}
