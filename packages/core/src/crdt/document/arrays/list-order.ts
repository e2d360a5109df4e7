/**
 * Helps author.ts apply the edit of an array to the stored list (list.ts), which other writers may have changed since
 * the caller read it. Example: the caller read [a, b] and saves [a, b, c], but the list has become [b, x].
 * 1. `elementsRead` finds b in the current list, and that a has been removed.
 * 2. `addedByOthers` finds x.
 * 3. `arrangeElements` returns the new order, [b, x, c].
 */
import type { ElementEdit, ListEdit } from '../edit.js'
import { isArrayThatWasRead } from '../field-slot.js'
import { isContainer, itemIdOf, matchElements, NEW } from '../identity.js'
import { type Registers, scalarHash } from '../live.js'
import {
  asScalar,
  type Content,
  contentToValue,
  fromScalar,
  isArrayScalar,
  isContentMap,
  type Value,
} from '../value.js'
import { valueIn } from '../view.js'
import { type VisibleContent, visibleAt } from '../visible.js'
import { createIndexFinder, type Element, idsOf, registersOf, VALUE } from './list.js'

export const valueOfElement = ({ maps }: Element): unknown => valueIn(registersOf(maps), VALUE)

/**
 * Returns the current element for each item of the array that the caller read, or undefined where it has been removed.
 * If another array has replaced the one that was read, items are matched by value instead of by id.
 */
export const elementsRead = (
  edit: ListEdit,
  visible: VisibleContent,
  current: readonly Element[],
): (Element | undefined)[] => {
  const { was, isDeclared } = edit
  if (!Array.isArray(was)) return []
  if (!isArrayThatWasRead(edit, visible))
    return matchElements(current.map(valueOfElement), was, [], isDeclared).map((at) => current[at])
  const indexOf = createIndexFinder(current.map(({ id }) => id))
  return idsOf(was).map((id) => current[indexOf(id)])
}

/** Returns the current elements that the caller has not read, because other writers have added them since. */
export const addedByOthers = (current: readonly Element[], read: readonly (Element | undefined)[]): Element[] => {
  const others: (Element | undefined)[] = current.slice()
  for (const element of read) if (element) others[element.index] = undefined
  return others.filter((element) => element !== undefined)
}

/** True if an element may be an edited version of one of `values`, because their id fields do not rule that out. */
export const mayBeAmong = (values: readonly unknown[], elements: readonly Element[]): boolean => {
  const ids = new Set(values.filter(isContainer).map(itemIdOf))
  return elements.map(valueOfElement).some((value) => isContainer(value) && ids.has(itemIdOf(value)))
}

/**
 * In `merge`, a string or number that takes the place of another is its *substitute*. The caller may have assigned it,
 * or removed one item and added another. So it replaces other substitutes, but stays if the old item is removed.
 */
export const substituteIn = ({ isDeclared, was }: ListEdit, edit: ElementEdit): Content | undefined => {
  const [first] = isDeclared && edit.from !== undefined && !isContainer((was as unknown[])[edit.from]) ? edit.edits : []
  return first?.kind === 'set' && !isContentMap(first.value) && !isArrayScalar(first.value) ? first.value : undefined
}

/** True if an element that no longer has the value `was` holds a substitute, rather than a changed object or count. */
export const holdsSubstituteOf = ({ maps }: Element, was: unknown): boolean =>
  !isContainer(was) && visibleAt(registersOf(maps), VALUE)?.winner.increments === undefined

/** Turns the substitutes of items that are already gone into new elements. */
export const withLateSubstitutesAdded = (edit: ListEdit, read: readonly (Element | undefined)[]): ListEdit => {
  if (!edit.isDeclared || !read.includes(undefined)) return edit
  const elements = edit.elements.map((elementEdit) => {
    const value = read[elementEdit.from!] ? undefined : substituteIn(edit, elementEdit)
    return value === undefined ? elementEdit : { from: undefined, value }
  })
  return { ...edit, elements }
}

/** Drops the new elements that another writer has already added, so that a double click adds once. */
export const withoutDuplicateAdds = (
  edits: readonly ElementEdit[],
  others: readonly Element[],
): readonly ElementEdit[] => {
  if (others.length === 0) return edits
  const added = edits.map((edit) => (edit.from === undefined ? contentToValue(edit.value) : undefined))
  const duplicateIndexes = matchElements(others.map(valueOfElement), added, [], false)
  return edits.filter((_, index) => duplicateIndexes[index] === NEW)
}

/** Returns a value as it will be read, so that the order of its keys does not affect its hash. */
const withSortedKeys = (content: Content): Value => {
  if (!isContentMap(content)) return fromScalar(content)
  const object: Record<string, Value> = {}
  for (const key of [...content.keys()].sort()) object[key] = withSortedKeys(content.get(key)!)
  return object
}

/** Returns a function that derives ids from values, so that equal values added in two regions become one element. */
export const idsByValue = (lists: readonly Pick<Registers, 'has'>[]): ((value: Content) => string) => {
  const lastIdByHash = new Map<string, number>()
  return (value) => {
    const hash = scalarHash(asScalar(withSortedKeys(value)))
    // An id has up to 12 hex digits. Starting with 11 leaves room to count up for repeated values and ids in use.
    let id = (lastIdByHash.get(hash) ?? Number.parseInt(hash.slice(0, 11), 16)) + 1
    while (lists.some((list) => list.has(id.toString(16)))) id++
    lastIdByHash.set(hash, id)
    return id.toString(16)
  }
}

/**
 * Returns the seed for the positions of new elements. Equal additions in two regions get equal ids and positions, so they
 * merge into one element whose counters add up. Elements without ids by value get a unique seed.
 */
export const seedOf = (ids: readonly string[] | undefined, uniqueToken: () => string): number =>
  Number.parseInt((ids ? scalarHash(ids.join()) : uniqueToken()).slice(0, 12), 16)

/** An element of the list after the edit. */
export type OrderedElement =
  { readonly element: Element; readonly isMoved: boolean } | { readonly element: undefined; readonly value: Content }

/**
 * Returns the list after an edit. New and moved elements follow the nearest preceding element that has not moved. Those
 * at the end of the array go to the end of the list.
 * @param read the result of {@link elementsRead}
 * @param others the result of {@link addedByOthers}
 */
export const arrangeElements = (
  edits: readonly ElementEdit[],
  read: readonly (Element | undefined)[],
  others: readonly Element[],
): OrderedElement[] => {
  const isStaying = flagUnmovedElements(edits)
  const lastStayingIndex = isStaying.lastIndexOf(true)
  const ordered: OrderedElement[] = []
  const trailing: OrderedElement[] = []
  /** Each element that stays starts a run, which the new and moved elements after it join. Indexed by list position. */
  const runs: (OrderedElement[] | undefined)[] = new Array(read.length + others.length)
  for (const element of others) runs[element.index] = [{ element, isMoved: false }]
  let run = ordered
  edits.forEach((edit, index) => {
    if (index > lastStayingIndex) run = trailing
    const element = edit.from === undefined ? undefined : read[edit.from]
    if (edit.from === undefined) run.push({ element: undefined, value: edit.value })
    else if (element && !isStaying[index]) run.push({ element, isMoved: true })
    else if (element) {
      run = [{ element, isMoved: false }]
      runs[element.index] = run
    }
  })
  for (const group of runs) if (group) for (const entry of group) ordered.push(entry)
  return ordered.concat(trailing)
}

/** Flags the longest subsequence of elements that kept their order (patience sorting). The others count as moved. */
const flagUnmovedElements = (edits: readonly ElementEdit[]): boolean[] => {
  // `tails[n]` ends the best subsequence of length n + 1 so far. `previous` links each element to its predecessor.
  const tails: number[] = []
  const previous = new Array<number | undefined>(edits.length)
  edits.forEach(({ from }, index) => {
    if (from === undefined) return
    let low = 0
    // The search begins at the end, where most elements belong.
    for (let high = tails.length, middle = high - 1; low < high; middle = (low + high) >>> 1) {
      if (edits[tails[middle]!]!.from! < from) low = middle + 1
      else high = middle
    }
    if (low > 0) previous[index] = tails[low - 1]
    tails[low] = index
  })
  const isInSubsequence = edits.map(() => false)
  for (let index = tails.at(-1); index !== undefined; index = previous[index]) isInSubsequence[index] = true
  return isInSubsequence
}
