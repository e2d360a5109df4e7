/**
 * Checks read-your-writes and monotonic reads within a region [GUAR-1]. A read must see every write that its region
 * acknowledged earlier, for any user and across crashes, and a process must not return older data than it did before.
 */
import {
  answersWithData,
  findMissingWrites,
  isLostBetween,
  isSeenLocally,
  mayBePurged,
  violation,
} from '../world/expectations.js'
import type { Checker, Operation } from '../world/history.js'

export const checkSessionGuarantees: Checker = function* (history) {
  for (const answer of answersWithData(history)) {
    const { kind, client, region, invokedAt } = answer.op
    for (const description of findMissingWrites(history, answer, isSeenLocally))
      yield violation('GUAR-1', `${kind} by ${client} in ${region} at ${invokedAt.toFixed(0)} ms: ${description}`)
  }
  yield* findNonMonotonicReads(history)
}

/** Reports a counter that decreases between two reads in one process. */
const findNonMonotonicReads: Checker = function* (history) {
  const lastAnswers = new Map<string, Operation>()
  const answersByTime = answersWithData(history).sort((a, b) => a.op.returnedAt! - b.op.returnedAt!)
  for (const { op, seen } of answersByTime) {
    const processAndSession = `${op.region} ${op.incarnation} ${op.session.name}`
    const previous = lastAnswers.get(processAndSession)
    lastAnswers.set(processAndSession, op)
    // Near caches receive writes later, and overlapping calls have no order.
    if (op.isCached) continue
    if (!previous?.seen || previous.returnedAt! >= (op.asOf ?? op.invokedAt)) continue
    // A purge or a data loss explains older data. A database can lose writes while its processes keep running.
    if (mayBePurged(history, previous, op.wallHigh) || isLostBetween(history, previous, op)) continue
    const earlierCount = previous.seen.data.n ?? 0
    const laterCount = seen.data.n ?? 0
    if (laterCount < earlierCount)
      yield violation(
        'GUAR-1',
        `${op.session.name} in ${op.region}: n was ${earlierCount} at ${previous.returnedAt!.toFixed(0)} ms, and is ${laterCount} for ${op.client} at ${op.returnedAt!.toFixed(0)} ms`,
      )
  }
}
