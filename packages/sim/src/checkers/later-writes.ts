/**
 * Checks that the later of two writes wins, and that it wins in all the fields that both have set [LATER-1]. Only
 * writes that are ordered despite clock errors are compared.
 */
import { isApplied, sessionLogOf, violation } from '../world/expectations.js'
import type { Checker, History, Operation } from '../world/history.js'
import { observedDataIn } from './views.js'

/** A margin for the hybrid logical clock, which may run ahead of the wall clock. */
const LOGICAL_CLOCK_MARGIN_MS = 100

export const checkLaterWrites: Checker = function* (history) {
  for (const { where, session, data, requiredWrites, allowedWrites } of observedDataIn(history)) {
    // Every `pair` edit sets `left` and `right` to one value, so they differ only if two writes have each won a field.
    if (data.left !== data.right)
      yield violation('LATER-1', `${where} has left ${data.left} and right ${data.right}, which every write sets alike`)
    if (sessionLogOf(history, session).calls.some(({ hadWrongClock }) => hadWrongClock)) continue
    for (const visibleWrite of allowedWrites.filter((op) => op.field && data[op.field] === op.value && isApplied(op))) {
      const laterWrite = requiredWrites.find(
        (op) => op.field === visibleWrite.field && isLater(history, op, visibleWrite),
      )
      if (laterWrite)
        yield violation(
          'LATER-1',
          `${where} has ${visibleWrite.field} ${visibleWrite.value} of ${visibleWrite.returnedAt!.toFixed(0)} ms, not ${laterWrite.value} of ${laterWrite.invokedAt.toFixed(0)} ms`,
        )
    }
  }
}

/** Returns true if `op` is later than `other` on every region's clock. */
const isLater = ({ maxClockErrorMs }: History, op: Operation, other: Operation): boolean =>
  op.invokedAt > other.returnedAt! + 2 * maxClockErrorMs + LOGICAL_CLOCK_MARGIN_MS
