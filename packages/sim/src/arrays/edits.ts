/**
 * The edits that simulated users make to the array `list` in their sessions, written the way apps write them. The
 * effect of each edit is recorded, so that checkers/arrays.ts can test how concurrent edits merge.
 */
import type { ReplaceOptions, Session, SessionApi, UpdateOptions } from '@sojourn/core/internal'
import type { ArrayEffect, ListElement, Operation, SessionData } from '../world/history.js'
import type { ArrayEdit, OperationStep } from '../world/plan.js'

type Draft = { list: { id: string; note?: string; count: number }[]; [register: string]: unknown }

const MERGE_OPTION = { merge: ['/list'] }
/** These edits would replace the whole array unless the call lists it in `merge`. */
const EDITS_THAT_NEED_MERGE: readonly ArrayEdit[] = ['splice', 'sort', 'reverse']

/** Returns `length` elements whose ids contain the step's number, and are therefore unique in the run. */
export const newElements = (stepNumber: number, length: number): ListElement[] =>
  Array.from({ length }, (_, index) => ({ id: `e${stepNumber}.${index}`, count: 0 }))

/**
 * Sets `left` and `right` to one value, so that a checker can see if two writes have each won one field. A varying
 * number of fields in between gives the operations of concurrent writes different ids.
 */
const setPair = (draft: Draft, stepNumber: number): void => {
  draft.left = `p${stepNumber}`
  for (let index = 0; index < stepNumber % 4; index++) draft[`middle${index}`] = `p${stepNumber}`
  draft.right = `p${stepNumber}`
}

/**
 * Applies an edit. The step's number selects the position and the number of elements. `isDeclared` is true if the call
 * lists the array in `merge`. Only `clear` may replace the array, so an assignment that would do so becomes another
 * edit.
 */
const applyEdit = (draft: Draft, edit: ArrayEdit, stepNumber: number, isDeclared: boolean): void => {
  const { list } = draft
  const addedElements = newElements(stepNumber, 1 + (stepNumber % 3))
  const position = (stepNumber >> 2) % Math.max(1, list.length)
  const chosenElement = list[position]
  if (edit === 'pair') setPair(draft, stepNumber)
  else if (edit === 'unshift') list.unshift(...addedElements)
  else if (edit === 'splice') list.splice(position, stepNumber % 2, ...addedElements)
  else if (edit === 'spread' && (isDeclared || list.length > 0)) draft.list = [...list, ...addedElements]
  else if (edit === 'filter' && (isDeclared || list.length > 1))
    draft.list = list.filter((element) => element !== chosenElement)
  else if (edit === 'pop' || edit === 'filter') list.pop()
  else if (edit === 'clear') draft.list = []
  else if (edit === 'sort') list.sort((a, b) => (a.id < b.id ? -1 : 1))
  else if (edit === 'reverse') list.reverse()
  else if (edit === 'note' && chosenElement) chosenElement.note = `m${stepNumber}`
  else if (edit === 'count' && chosenElement) chosenElement.count += 1
  else list.push(...addedElements)
}

/** Applies an edit, and records its effect by comparing the array before and after. */
const applyAndRecordEdit = (draft: Draft, op: Operation, edit: ArrayEdit, isDeclared: boolean): void => {
  const elementsBefore = new Map(draft.list.map((element) => [element.id, { ...element }]))
  applyEdit(draft, edit, op.n, isDeclared)
  const idsAfter = new Set(draft.list.map(({ id }) => id))
  const changedElement = draft.list.find(({ id, note, count }) => {
    const oldElement = elementsBefore.get(id)
    return oldElement !== undefined && (oldElement.note !== note || oldElement.count !== count)
  })
  const effect: ArrayEffect = {
    read: [...elementsBefore.keys()],
    inserted: [...idsAfter].filter((id) => !elementsBefore.has(id)),
    removed: [...elementsBefore.keys()].filter((id) => !idsAfter.has(id)),
    changed: changedElement && elementsBefore.get(changedElement.id),
    isDeclared,
  }
  op.array!.attempts.push(effect)
}

/**
 * Makes the call for an array edit.
 * @param base set for a slow request, which edits data that it read earlier
 */
export const editArray = (
  api: SessionApi,
  op: Operation,
  step: OperationStep,
  id: string,
  base: SessionData | undefined,
  options: UpdateOptions,
  onDraftRead: () => void,
): Promise<Session<SessionData>> => {
  const { edit } = op.array!
  const isDeclared = step.isDeclared === true || EDITS_THAT_NEED_MERGE.includes(edit)
  if (base === undefined)
    return api.update<Draft>(
      id,
      (draft) => {
        onDraftRead()
        applyAndRecordEdit(draft, op, edit, isDeclared)
      },
      { ...options, ...(isDeclared && MERGE_OPTION) },
    )
  const changedCopy = structuredClone(base) as Draft
  applyAndRecordEdit(changedCopy, op, edit, true)
  const replaceOptions: ReplaceOptions = { ...options, base, ...MERGE_OPTION, counters: ['/list/*/count'] }
  return api.replace<SessionData>(id, changedCopy, replaceOptions)
}
