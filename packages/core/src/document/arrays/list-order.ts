/** Fits the edit of an array into its list, which others may have changed since the array was read. */
import type { ElementEdit, ListEdit } from '../edit.js'
import { wasRead } from '../field-slot.js'
import { isContainer, itemIdOf, matchElements, NEW } from '../lineage.js'
import { type Registers, scalarHash } from '../live.js'
import type { Shown } from '../shown.js'
import { asScalar, type Content, contentToValue, fromScalar } from '../value.js'
import { valueIn } from '../view.js'
import { type Element, idsOf, registersOf, searchIn, VALUE } from './list.js'

export const valueOfElement = ({ maps }: Element): unknown => valueIn(registersOf(maps), VALUE)

/**
 * For each element that was read, the one in the list; undefined if it has been removed. In an array that has replaced
 * the one that was read, they are found by value.
 */
export const elementsRead = (edit: ListEdit, shown: Shown, current: readonly Element[]): (Element | undefined)[] => {
  const { was, isDeclared } = edit
  if (!Array.isArray(was)) return []
  if (!wasRead(edit, shown))
    return matchElements(current.map(valueOfElement), was, [], isDeclared).map((at) => current[at])
  const indexOf = searchIn(current.map(({ id }) => id))
  return idsOf(was).map((id) => current[indexOf(id)])
}

/** The elements that were not read. */
export const othersIn = (current: readonly Element[], read: readonly (Element | undefined)[]): Element[] => {
  const others: (Element | undefined)[] = current.slice()
  for (const element of read) if (element) others[element.index] = undefined
  return others.filter((element) => element !== undefined)
}

/** False if ids or types show that none of the elements is a changed form of one of the values. */
export const mayBeAmong = (values: readonly unknown[], elements: readonly Element[]): boolean => {
  const ids = new Set(values.filter(isContainer).map(itemIdOf))
  return elements.map(valueOfElement).some((value) => isContainer(value) && ids.has(itemIdOf(value)))
}

/** Leaves out the new elements that others have added, too. */
export const withoutTwins = (edits: readonly ElementEdit[], others: readonly Element[]): readonly ElementEdit[] => {
  if (others.length === 0) return edits
  const added = edits.map((one) => (one.from === undefined ? contentToValue(one.value) : undefined))
  const twins = matchElements(others.map(valueOfElement), added, [], false)
  return edits.filter((_, index) => twins[index] === NEW)
}

/** Returns ids that follow from the values, so that equal ones which two regions add become one element. */
export const idsByValue = (lists: readonly Registers[]): ((value: Content) => string) => {
  const last = new Map<string, number>()
  return (value) => {
    // Reading a scalar sorts its keys.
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
 * The list after an edit. New and moved elements follow the nearest element before them that kept its place. Those at
 * the end of the array go to the end of the list.
 * @param read the result of {@link elementsRead}
 * @param others the result of {@link othersIn}
 */
export const arrange = (
  edits: readonly ElementEdit[],
  read: readonly (Element | undefined)[],
  others: readonly Element[],
): OrderedElement[] => {
  const isStaying = longestRise(edits)
  const lastStaying = isStaying.lastIndexOf(true)
  const slots: OrderedElement[] = []
  const last: OrderedElement[] = []
  /** By the index of the element with which they begin. */
  const runs: (OrderedElement[] | undefined)[] = new Array(read.length + others.length)
  for (const element of others) runs[element.index] = [{ element, isMoved: false }]
  let run = slots
  edits.forEach((edit, index) => {
    if (index > lastStaying) run = last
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

/** Marks the most elements that are still in their order (patience sorting). The others have moved. */
const longestRise = (edits: readonly ElementEdit[]): boolean[] => {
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
  const isRising = edits.map(() => false)
  for (let index = ends.at(-1); index !== undefined; index = previous[index]) isRising[index] = true
  return isRising
}
