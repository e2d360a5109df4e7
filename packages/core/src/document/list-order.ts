/** Fits the edit of an array into its list, which others may have changed since the array was read. */
import type { ElementEdit, ListEdit } from './edit.js'
import { isContainer, itemIdOf, matchElements, NEW } from './lineage.js'
import { type Element, idsOf, registersOf, VALUE } from './list.js'
import { type Registers, scalarHash } from './live.js'
import { wasRead } from './place.js'
import type { Shown } from './shown.js'
import { asScalar, type Content, contentToValue, fromScalar } from './value.js'
import { valueIn } from './view.js'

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
  const byId = new Map(current.map((element) => [element.id, element]))
  return idsOf(was).map((id) => byId.get(id))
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
export type Slot =
  | { readonly element: Element; readonly isMoved: boolean }
  | { readonly element: undefined; readonly value: Content }

/**
 * The list after an edit. New and moved elements follow the nearest element before them that kept its place. Those at
 * the end of the array go to the end of the list.
 * @param read the result of {@link elementsRead}
 */
export const arrange = (
  edits: readonly ElementEdit[],
  read: readonly (Element | undefined)[],
  current: readonly Element[],
): Slot[] => {
  const staying = longestRise(edits)
  const lastStaying = edits.findLastIndex((_, index) => staying.has(index))
  const [first, last]: [Slot[], Slot[]] = [[], []]
  const followers = new Map<Element, Slot[]>()
  let run = first
  for (const [index, edit] of edits.entries()) {
    if (index > lastStaying) run = last
    const element = edit.from === undefined ? undefined : read[edit.from]
    if (edit.from === undefined) run.push({ element: undefined, value: edit.value })
    else if (element && !staying.has(index)) run.push({ element, isMoved: true })
    else if (element) {
      run = [{ element, isMoved: false }]
      followers.set(element, run)
    }
  }
  const known = new Set(read)
  const middle = current.flatMap((element) =>
    known.has(element) ? (followers.get(element) ?? []) : { element, isMoved: false },
  )
  return [...first, ...middle, ...last]
}

/** The indexes of the most elements that are still in their order (patience sorting). The others have moved. */
const longestRise = (edits: readonly ElementEdit[]): Set<number> => {
  const ends: number[] = []
  const previous = new Array<number | undefined>(edits.length)
  for (const [index, { from }] of edits.entries()) {
    if (from === undefined) continue
    let [low, high] = [0, ends.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (edits[ends[middle]!]!.from! < from) low = middle + 1
      else high = middle
    }
    previous[index] = ends[low - 1]
    ends[low] = index
  }
  const rise = new Set<number>()
  for (let index = ends.at(-1); index !== undefined; index = previous[index]) rise.add(index)
  return rise
}
