/**
 * Checks how concurrent edits of an array merge: insertions are kept and stay in order [LIST-1], removed elements stay
 * removed [LIST-2], and elements are neither duplicated nor lose their changes [LIST-3]. Every element has a unique id,
 * so each observed array can be compared with the recorded edits.
 */
import { isApplied, isLostBetween, sessionLogOf, violation } from '../world/expectations.js'
import type { ArrayEffect, Checker, History, ListElement, Operation, SessionName, Violation } from '../world/history.js'
import { isInNewFormat } from './formats.js'
import { type ObservedData, viewsOf } from './views.js'

/** The maximum age of near-cache data, milliseconds. */
const STALE_MS = 4_000

/** An observed array, with the edits that it must (`kept`) and may (`possible`) include. */
interface ArrayView extends Pick<ObservedData, 'kept' | 'possible'> {
  readonly list: readonly ListElement[]
}

export const arrays: Checker = function* (history) {
  const merging = new Set(history.sessions.filter((session) => alwaysMerges(history, session)))
  for (const { where, session, data, kept, possible } of viewsOf(history)) {
    const { list } = data
    if (list === undefined) continue
    const view = { list, possible, kept: kept.filter((op) => isEdit(op) && isInNewFormat(history, op)) }
    for (const { rule, what } of [
      ...inventedElements(view),
      ...(merging.has(session) ? mergeFaults(history, view) : []),
    ])
      yield violation(rule, `${where} has [${list.map(({ id }) => id).join(' ')}]: ${what}`)
  }
}

const isEdit = ({ kind, array }: Operation): boolean => kind === 'array' && array!.edit !== 'pair'

/**
 * Returns true if no edit can be concurrent with a write of the whole array. Older formats and clients make such
 * writes, and they do not merge.
 */
const alwaysMerges = (history: History, session: SessionName): boolean => {
  if (history.clients?.speaksOld) return false
  const edits = sessionLogOf(history, session).writes.filter((op) => isEdit(op) && op.outcome !== 'absent')
  const isEverywhere = (whole: Operation, edit: Operation) =>
    whole.outcome === 'ok' &&
    whole.need === whole.members &&
    whole.returnedAt! + STALE_MS < (edit.array!.base ?? edit).invokedAt &&
    history.losses.length === 0
  const [merged, whole] = [true, false].map((isNew) => edits.filter((op) => isInNewFormat(history, op) === isNew))
  return whole!.length === 0 || (merged!.length > 0 && whole!.every((w) => merged!.every((op) => isEverywhere(w, op))))
}

/** A draft function may run several times. If the call was answered, the last run counts. */
const attemptsOf = (op: Operation): readonly ArrayEffect[] => {
  const attempts = op.array?.attempts ?? []
  return isApplied(op) ? attempts.slice(-1) : attempts
}

/** Returns true if a call changed the element `id` with the given kind of edit. */
const hasEdited = (op: Operation, edit: string, id: string): boolean =>
  op.array?.edit === edit && attemptsOf(op).some(({ changed }) => changed?.id === id)

/** True if another write may have replaced the element as one value. */
const isRewritten = ({ possible }: ArrayView, id: string, besides?: Operation): boolean =>
  possible.some(
    (op) => op !== besides && attemptsOf(op).some((effect) => effect.changed?.id === id && !effect.isDeclared),
  )

/** Reports duplicate elements, and elements or values that nobody wrote. These rules hold in every storage format. */
const inventedElements = function* ({ list, possible }: ArrayView): Iterable<Violation> {
  const inserted = new Set(possible.flatMap(attemptsOf).flatMap((effect) => effect.inserted))
  for (const [at, { id, note, count }] of list.entries()) {
    if (list.findIndex((each) => each.id === id) < at) yield violation('LIST-3', `${id} appears twice`)
    if (!inserted.has(id)) yield violation('LIST-1', `nobody inserted ${id}`)
    if (note !== undefined && !possible.some((op) => note === `m${op.n}` && hasEdited(op, 'note', id)))
      yield violation('LIST-3', `nobody gave ${id} the note ${note}`)
    const maxCount = possible.filter((op) => hasEdited(op, 'count', id)).length
    if (!(count <= maxCount)) yield violation('LIST-3', `${id} has the count ${count} after ${maxCount} increments`)
  }
}

/** Returns true if the region that made a write still held all the data that its caller had read. */
const hadItsBase = (history: History, op: Operation): boolean => {
  const base = op.array!.base ?? op
  if (op.foundElsewhere || base.region !== op.region) return false
  if (base === op && op.app === undefined && op.process === undefined) return true
  return !isLostBetween(history, base, op)
}

/** Reports lost insertions, removed elements that are back, and lost changes of fields. */
const mergeFaults = function* (history: History, view: ArrayView): Iterable<Violation> {
  const { list, kept, possible } = view
  const shown = new Map(list.map((element) => [element.id, element]))
  const removed = new Set(possible.flatMap(attemptsOf).flatMap((effect) => effect.removed))
  const withBase = kept.filter((op) => hadItsBase(history, op))
  // Replacing the array drops concurrent insertions.
  const isReplaced = possible.some(({ array }) => array?.edit === 'clear')
  for (const op of isReplaced ? [] : [...possible.filter(({ kind }) => kind === 'create'), ...kept])
    for (const id of attemptsOf(op)[0]!.inserted)
      if (!shown.has(id) && !removed.has(id)) yield violation('LIST-1', `${id} is missing, which nobody removed`)
  for (const op of withBase) {
    const { removed: removedIds, changed } = attemptsOf(op)[0]!
    for (const id of removedIds)
      if (shown.has(id)) yield violation('LIST-2', `${id} is back, which step ${op.n} removed`)
    const current = changed && shown.get(changed.id)
    if (current && op.array!.edit === 'note' && current.note === changed.note && !isRewritten(view, current.id, op))
      yield violation('LIST-3', `${current.id} lacks the note of step ${op.n}`)
  }
  for (const { id, count } of list) {
    // A draft assigns the number, which may replace concurrent increments.
    if (possible.some((op) => hasEdited(op, 'count', id) && !op.array!.base) || isRewritten(view, id)) continue
    const minCount = withBase.filter((op) => hasEdited(op, 'count', id)).length
    if (count < minCount) yield violation('LIST-3', `${id} has the count ${count} after ${minCount} increments`)
  }
  if (!possible.some(({ array }) => array?.edit === 'sort' || array?.edit === 'reverse')) yield* orderFaults(view)
}

/**
 * Checks that the elements of one write keep their order, and that only a writer that read them inserts between them.
 */
const orderFaults = function* ({ list, possible }: ArrayView): Iterable<Violation> {
  const effects = possible.flatMap(attemptsOf)
  const ids = list.map(({ id }) => id)
  for (const { inserted } of effects) {
    const positions = inserted.map((id) => ids.indexOf(id)).filter((at) => at >= 0)
    if (positions.some((at, index) => at < (positions[index - 1] ?? 0)))
      yield violation('LIST-1', `${inserted.join(' ')} have changed their order`)
    const hasRead = (id: string) =>
      effects.some((effect) => effect.inserted.includes(id) && effect.read.some((each) => inserted.includes(each)))
    const intruder = ids.slice(positions[0], positions.at(-1) ?? 0).find((id) => !inserted.includes(id) && !hasRead(id))
    if (intruder) yield violation('LIST-1', `${intruder} has come between ${inserted.join(' ')}`)
  }
}
