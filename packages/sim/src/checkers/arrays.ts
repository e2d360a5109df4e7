/**
 * Checks how concurrent edits of an array merge: insertions are kept and stay in order [LIST-1], removed elements stay
 * removed [LIST-2], and elements are neither duplicated nor lose their changes [LIST-3]. Every element has a unique id,
 * so each observed array can be compared with the recorded edits.
 */
import { isApplied, isLostBetween, violation } from '../world/expectations.js'
import type { ArrayEffect, Checker, History, ListElement, Operation, Violation } from '../world/history.js'
import { type ObservedData, observedDataIn } from './views.js'

/** An observed array, with the edits that it must include and those that it may include. */
interface ArrayView extends Pick<ObservedData, 'requiredWrites' | 'allowedWrites'> {
  readonly list: readonly ListElement[]
}

export const checkArrays: Checker = function* (history) {
  for (const { where, data, requiredWrites, allowedWrites } of observedDataIn(history)) {
    const { list } = data
    if (list === undefined) continue
    const view = {
      list,
      allowedWrites,
      requiredWrites: requiredWrites.filter(isEdit),
    }
    for (const { rule, what } of [...findInventedElements(view), ...findMergeViolations(history, view)])
      yield violation(rule, `${where} has [${list.map(({ id }) => id).join(' ')}]: ${what}`)
  }
}

/** Returns true if the call edits the array. The edit `pair` only sets two fields beside it. */
const isEdit = ({ kind, array }: Operation): boolean => kind === 'array' && array!.edit !== 'pair'

/**
 * Returns the possible effects of an edit. Its draft function may have run several times; if the call was applied, only
 * the last run counts.
 */
const attemptsOf = (op: Operation): readonly ArrayEffect[] => {
  const attempts = op.array?.attempts ?? []
  return isApplied(op) ? attempts.slice(-1) : attempts
}

/** Returns true if a call changed the element `id` with the given kind of edit. */
const hasEdited = (op: Operation, edit: string, id: string): boolean =>
  op.array?.edit === edit && attemptsOf(op).some(({ changed }) => changed?.id === id)

/** True if another write may have replaced the element as one value. */
const mayBeOverwritten = ({ allowedWrites }: ArrayView, id: string, ignoredWrite?: Operation): boolean =>
  allowedWrites.some(
    (op) => op !== ignoredWrite && attemptsOf(op).some((effect) => effect.changed?.id === id && !effect.isDeclared),
  )

/** Reports duplicate elements, and elements or values that nobody wrote. These rules hold in every storage format. */
const findInventedElements = function* ({ list, allowedWrites }: ArrayView): Iterable<Violation> {
  const insertedIds = new Set(allowedWrites.flatMap(attemptsOf).flatMap((effect) => effect.inserted))
  for (const [position, { id, note, count }] of list.entries()) {
    if (list.findIndex((element) => element.id === id) < position) yield violation('LIST-3', `${id} appears twice`)
    if (!insertedIds.has(id)) yield violation('LIST-1', `nobody inserted ${id}`)
    if (note !== undefined && !allowedWrites.some((op) => note === `m${op.n}` && hasEdited(op, 'note', id)))
      yield violation('LIST-3', `nobody gave ${id} the note ${note}`)
    const maxCount = allowedWrites.filter((op) => hasEdited(op, 'count', id)).length
    if (!(count <= maxCount)) yield violation('LIST-3', `${id} has the count ${count} after ${maxCount} increments`)
  }
}

/**
 * Returns true if the region that applied a write still had the data that its caller had read. Otherwise, the edit may
 * refer to elements that the region does not know, and need not take effect.
 */
const regionHadReadData = (history: History, op: Operation): boolean => {
  const base = op.array!.base ?? op
  if (op.foundElsewhere || base.region !== op.region) return false
  if (base === op && op.app === undefined && op.process === undefined) return true
  return !isLostBetween(history, base, op)
}

/** Reports lost insertions, removed elements that are back, and lost changes of fields. */
const findMergeViolations = function* (history: History, view: ArrayView): Iterable<Violation> {
  const { list, requiredWrites, allowedWrites } = view
  const elementsById = new Map(list.map((element) => [element.id, element]))
  const allRemovedIds = new Set(allowedWrites.flatMap(attemptsOf).flatMap((effect) => effect.removed))
  const editsOfKnownElements = requiredWrites.filter((op) => regionHadReadData(history, op))
  // Replacing the array drops concurrent insertions.
  const isReplaced = allowedWrites.some(({ array }) => array?.edit === 'clear')
  for (const op of isReplaced ? [] : [...allowedWrites.filter(({ kind }) => kind === 'create'), ...requiredWrites])
    for (const id of attemptsOf(op)[0]!.inserted)
      if (!elementsById.has(id) && !allRemovedIds.has(id))
        yield violation('LIST-1', `${id} is missing, which nobody removed`)
  for (const op of editsOfKnownElements) {
    const { removed: removedIds, changed } = attemptsOf(op)[0]!
    for (const id of removedIds)
      if (elementsById.has(id)) yield violation('LIST-2', `${id} is back, which step ${op.n} removed`)
    const currentElement = changed && elementsById.get(changed.id)
    if (
      currentElement &&
      op.array!.edit === 'note' &&
      currentElement.note === changed.note &&
      !mayBeOverwritten(view, currentElement.id, op)
    )
      yield violation('LIST-3', `${currentElement.id} lacks the note of step ${op.n}`)
  }
  for (const { id, count } of list) {
    // `update` assigns the new count, which may overwrite concurrent increments. Only slow requests declare a counter.
    if (allowedWrites.some((op) => hasEdited(op, 'count', id) && !op.array!.base) || mayBeOverwritten(view, id))
      continue
    const minCount = editsOfKnownElements.filter((op) => hasEdited(op, 'count', id)).length
    if (count < minCount) yield violation('LIST-3', `${id} has the count ${count} after ${minCount} increments`)
  }
  if (!allowedWrites.some(({ array }) => array?.edit === 'sort' || array?.edit === 'reverse'))
    yield* findOrderViolations(view)
}

/**
 * Checks that the elements of one insertion keep their order, and that nobody who has not read them inserts in between.
 */
const findOrderViolations = function* ({ list, allowedWrites }: ArrayView): Iterable<Violation> {
  const effects = allowedWrites.flatMap(attemptsOf)
  const ids = list.map(({ id }) => id)
  for (const { inserted } of effects) {
    const positions = inserted.map((id) => ids.indexOf(id)).filter((position) => position >= 0)
    if (positions.some((position, index) => position < (positions[index - 1] ?? 0)))
      yield violation('LIST-1', `${inserted.join(' ')} have changed their order`)
    const wasInsertedKnowingly = (id: string) =>
      effects.some((effect) => effect.inserted.includes(id) && effect.read.some((readId) => inserted.includes(readId)))
    const intruderId = ids
      .slice(positions[0], positions.at(-1) ?? 0)
      .find((id) => !inserted.includes(id) && !wasInsertedKnowingly(id))
    if (intruderId) yield violation('LIST-1', `${intruderId} has come between ${inserted.join(' ')}`)
  }
}
