/**
 * Checks that logins, read-your-writes positions and cutoffs (`endSubject`) still work after a region has moved
 * [MOVE-6] [CUT-1]. A login must stay readable, a read must reflect the position that it passed, and a login that a
 * cutoff ended must stay ended. Runs that lost data are skipped. A position is the token that a write returns, and that
 * a later read passes as `after`.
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
    if (until !== undefined && code === undefined) yield* wrongAnswers(history, call, device, isSettled, description)
    else if (isSettled) yield violation('MOVE-6', `${description} came to ${code ?? 'nothing'}, after all had settled`)
  }
}

/**
 * Checks one answered call: a missing session needs an explanation, and a returned one must be current and not cut off.
 */
const wrongAnswers = function* (
  history: History,
  call: AccountCall,
  device: Device,
  isSettled: boolean,
  description: string,
) {
  const { step, count, minCount, from, until } = call
  const cutoffs = history.moves!.accountCalls.filter(
    (each) => each.step.call === 'cutoff' && each.step.subject === device.subject && each.from <= until!,
  )
  if (count === undefined) {
    const mayHaveEnded =
      cutoffs.some((each) => (each.until ?? until!) + 2 * history.maxClockErrorMs >= device.from || each.code) ||
      history.options?.maxPerSubject !== undefined ||
      until! - device.from > ACCOUNT_LIFETIME_MS - 2 * history.maxClockErrorMs
    if (!mayHaveEnded && (step.call === 'read' || step.region === device.region))
      yield violation('MOVE-6', `${description} finds no session`)
    return
  }
  if (step.call === 'read' && count < minCount!)
    yield violation('MOVE-6', `${description} shows the count ${count}, and its position is that of ${minCount}`)
  const cutoff = cutoffs.find(
    (each) =>
      each.until! < from &&
      each.code === undefined &&
      each.wallLow > device.wallHigh + 1 &&
      (isSettled || each.step.region === step.region),
  )
  if (cutoff)
    yield violation(
      'CUT-1',
      `${description} shows a login of ${device.until.toFixed(0)} ms, which ${cutoff.step.region} has ended at ${cutoff.until!.toFixed(0)} ms`,
    )
}
