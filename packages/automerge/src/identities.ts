/**
 * Tells Sojourn which stored objects and items a document has edited, for a document that was merged before.
 *
 * An export carries the identities of its data, so its first merge is like the save of a slow request. A later merge
 * starts from a state that the session never had. There, an object keeps its identity if Automerge says that it is the
 * exported one. Items that the document has added are looked up in the session by their content.
 */
import {
  copyIdentity,
  identifyElements,
  idsOf,
  isPlainObject,
  matchElements,
  NEW,
  UNKNOWN_ELEMENT,
} from '@sojourn/core/internal'
import { fieldOf, haveSameObjectId, indexesByObjectId } from './document-data.js'

/** Reduces an object to its texts, which usually name it, as in `{ product: 'tea', quantity: 2 }`. */
const textsOf = (item: unknown): unknown => {
  const texts = isPlainObject(item) ? Object.entries(item).filter(([, value]) => typeof value === 'string') : []
  return texts.length > 0 ? Object.fromEntries(texts) : item
}

/** Returns each item's index among the stored ones: that of an equal item, or one with the same texts or id fields. */
const matchByContent = (stored: readonly unknown[], items: readonly unknown[]): number[] => {
  const byValue = matchElements(stored, items, [], /* byIds */ false)
  const byTexts = matchElements(stored.map(textsOf), items.map(textsOf), byValue, /* byIds */ false)
  return matchElements(stored, items, byTexts)
}

/** @param exported the same list in the export, if it was there */
const identifyItems = (base: readonly unknown[], exported: readonly unknown[], stored: readonly unknown[]): void => {
  const exportedIds = idsOf(exported)
  const storedIds = idsOf(stored)
  const storedItems = new Map(storedIds.map((id, index) => [id, stored[index]]))
  const origins = indexesByObjectId(exported, base)
  const ids = origins.map((origin) => exportedIds[origin])
  // Automerge gives strings and numbers no id. Equal ones are alike, unless the exported one is gone.
  const exportedScalars = exported.map((item, index) => (storedItems.has(exportedIds[index]!) ? item : undefined))
  const byValue = matchElements(exportedScalars, base, origins, /* byIds */ false)
  for (const [index, item] of base.entries()) if (typeof item !== 'object') ids[index] = exportedIds[byValue[index]!]
  const takenIds = new Set(ids)
  const freeIds = storedIds.filter((id) => !takenIds.has(id))
  const unknownIndexes = [...base.keys()].filter((index) => ids[index] === undefined)
  const matches = matchByContent(
    freeIds.map((id) => storedItems.get(id)),
    unknownIndexes.map((index) => base[index]),
  )
  for (const [at, index] of unknownIndexes.entries()) if (matches[at] !== NEW) ids[index] = freeIds[matches[at]!]
  const elementIds = ids.map((id) => id ?? UNKNOWN_ELEMENT)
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
