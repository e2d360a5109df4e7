/**
 * Applies the edit of an array to its list, which other writers may have changed since the array was read: finds the
 * elements that were read, and decides the new order.
 */
import type { ElementEdit, ListEdit } from '../edit.js'
import { isArrayThatWasRead } from '../field-slot.js'
import { isContainer, itemIdOf, matchElements, NEW } from '../lineage.js'
import { type Registers, scalarHash } from '../live.js'
import { asScalar, type Content, contentToValue, fromScalar } from '../value.js'
import { valueIn } from '../view.js'
import type { VisibleContent } from '../visible.js'
import { createIndexFinder, type Element, idsOf, registersOf, VALUE } from './list.js'

export const valueOfElement = ({ maps }: Element): unknown => valueIn(registersOf(maps), VALUE)

/**
 * Finds each element that was read in the current list; an entry is undefined if its element has been removed. If
 * another array has replaced the one that was read, elements are matched by value.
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

/** Returns the elements that other writers have added since the read. */
export const addedByOthers = (current: readonly Element[], read: readonly (Element | undefined)[]): Element[] => {
  const others: (Element | undefined)[] = current.slice()
  for (const element of read) if (element) others[element.index] = undefined
  return others.filter((element) => element !== undefined)
}

/** True if one of the elements may be a changed version of one of the values, judging by their ids and types. */
export const mayBeAmong = (values: readonly unknown[], elements: readonly Element[]): boolean => {
  const ids = new Set(values.filter(isContainer).map(itemIdOf))
  return elements.map(valueOfElement).some((value) => isContainer(value) && ids.has(itemIdOf(value)))
}

/** Drops the new elements that another writer has already added, so that a double click adds once. */
export const withoutDuplicateAdds = (
  edits: readonly ElementEdit[],
  others: readonly Element[],
): readonly ElementEdit[] => {
  if (others.length === 0) return edits
  const added = edits.map((one) => (one.from === undefined ? contentToValue(one.value) : undefined))
  const duplicateIndexes = matchElements(others.map(valueOfElement), added, [], false)
  return edits.filter((_, index) => duplicateIndexes[index] === NEW)
}

/** Returns a function that derives ids from values, so that equal values added in two regions become one element. */
export const idsByValue = (lists: readonly Registers[]): ((value: Content) => string) => {
  const last = new Map<string, number>()
  return (value) => {
    // The round trip through a scalar sorts the keys, so their order does not affect the hash.
    const hash = scalarHash(asScalar(fromScalar(asScalar(contentToValue(value)))))
    let id = (last.get(hash) ?? Number.parseInt(hash.slice(0, 11), 16)) + 1
    while (lists.some((list) => list.has(id.toString(16)))) id++
    last.set(hash, id)
    return id.toString(16)
  }
}

/** An element of the list after the edit. */
export type OrderedElement =
  | { readonly element: Element; readonly isMoved: boolean }
  | { readonly element: undefined; readonly value: Content }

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
  const isStaying = longestIncreasingRun(edits)
  const lastStayingIndex = isStaying.lastIndexOf(true)
  const slots: OrderedElement[] = []
  const last: OrderedElement[] = []
  /** Runs of consecutive slots, by the current index of their first element. */
  const runs: (OrderedElement[] | undefined)[] = new Array(read.length + others.length)
  for (const element of others) runs[element.index] = [{ element, isMoved: false }]
  let run = slots
  edits.forEach((edit, index) => {
    if (index > lastStayingIndex) run = last
    const element = edit.from === undefined ? undefined : read[edit.from]
    if (edit.from === undefined) run.push({ element: undefined, value: edit.value })
    else if (element && !isStaying[index]) run.push({ element, isMoved: true })
    else if (element) {
      run = [{ element, isMoved: false }]
      runs[element.index] = run
    }
  })
  for (const each of runs) if (each) for (const slot of each) slots.push(slot)
  return slots.concat(last)
}

/** Flags the longest subsequence of elements that kept their order (patience sorting). The others have moved. */
const longestIncreasingRun = (edits: readonly ElementEdit[]): boolean[] => {
  const ends: number[] = []
  const previous = new Array<number | undefined>(edits.length)
  edits.forEach(({ from }, index) => {
    if (from === undefined) return
    let low = 0
    // The search begins at the end, where most elements belong.
    for (let high = ends.length, middle = high - 1; low < high; middle = (low + high) >>> 1) {
      if (edits[ends[middle]!]!.from! < from) low = middle + 1
      else high = middle
    }
    if (low > 0) previous[index] = ends[low - 1]
    ends[low] = index
  })
  const isInRun = edits.map(() => false)
  for (let index = ends.at(-1); index !== undefined; index = previous[index]) isInRun[index] = true
  return isInRun
}
