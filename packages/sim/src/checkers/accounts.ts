/**
 * Checks that logins still work after a region has moved to other storage [MOVE-6] [CUT-1]:
 * - A login stays readable.
 * - A read reflects its *position*: the token that an earlier write returned, and that the read passes as `after`.
 * - A login stays ended after a *cutoff*: a call of `endSubject`, which ends all earlier logins of a user.
 *
 * Runs that lost data are skipped.
 */

import type { AccountCall, Device } from '../moves/history.js'
import { ACCOUNT_LIFETIME_MS } from '../moves/plan.js'
import { violation } from '../world/expectations.js'
import type { Checker, History } from '../world/history.js'

export const checkAccounts: Checker = function* (history) {
  const { moves, losses, disagreement } = history
  if (moves === undefined || losses.length > 0) return
  for (const call of moves.accountCalls) {
    const { step, device, from, until, code } = call
    if (device === undefined) continue
    const isSettled = from >= moves.settledAt && disagreement === undefined
    const description = `${step.call} of ${device.name} in ${step.region} at ${from.toFixed(0)} ms`
    if (until !== undefined && code === undefined) yield* checkAnswer(history, call, device, isSettled, description)
    else if (isSettled) yield violation('MOVE-6', `${description} came to ${code ?? 'nothing'}, after all had settled`)
  }
}

/**
 * Checks one answered call: a missing session needs an explanation, and a returned one must be current and not cut off.
 */
const checkAnswer = function* (
  history: History,
  call: AccountCall,
  device: Device,
  isSettled: boolean,
  description: string,
) {
  const { step, count, minCount, from, until } = call
  const cutoffs = history.moves!.accountCalls.filter(
    (otherCall) =>
      otherCall.step.call === 'cutoff' && otherCall.step.subject === device.subject && otherCall.from <= until!,
  )
  if (count === undefined) {
    // A missing login is explained by a cutoff that may be later than it, by the session limit, or by its age. A cutoff
    // that failed may have been applied at any time.
    const mayHaveEnded =
      cutoffs.some(
        (candidate) => (candidate.until ?? until!) + 2 * history.maxClockErrorMs >= device.from || candidate.code,
      ) ||
      history.options?.maxPerSubject !== undefined ||
      until! - device.from > ACCOUNT_LIFETIME_MS - 2 * history.maxClockErrorMs
    // A write in another region may arrive there before the login does. A read must wait for its position instead.
    if (!mayHaveEnded && (step.call === 'read' || step.region === device.region))
      yield violation('MOVE-6', `${description} finds no session`)
    return
  }
  if (step.call === 'read' && count < minCount!)
    yield violation('MOVE-6', `${description} shows the count ${count}, and its position is that of ${minCount}`)
  // Looks for a cutoff that succeeded before this call, is certainly later than the login, and has reached this region.
  const missedCutoff = cutoffs.find(
    (candidate) =>
      candidate.until! < from &&
      candidate.code === undefined &&
      candidate.wallLow > device.wallHigh + 1 &&
      (isSettled || candidate.step.region === step.region),
  )
  if (missedCutoff)
    yield violation(
      'CUT-1',
      `${description} shows a login of ${device.until.toFixed(0)} ms, which ${missedCutoff.step.region} has ended at ${missedCutoff.until!.toFixed(0)} ms`,
    )
}
