/** Checks that reads in a region see its acknowledged writes. */
import { isLostBetween, isSeenLocally, lackedBy, looks, mayBePurged, violation } from '../world/expectations.js'
import type { Checker, Operation } from '../world/history.js'

/** Applies to writes of all users and across crashes. A process must not take back what it has shown. */
export const sessionGuarantees: Checker = function* (history) {
  for (const look of looks(history)) {
    const { kind, client, region, invokedAt } = look.op
    for (const what of lackedBy(history, look, isSeenLocally))
      yield violation('GUAR-1', `${kind} by ${client} in ${region} at ${invokedAt.toFixed(0)} ms: ${what}`)
  }
  yield* goingBack(history)
}

/** Counters must not fall, and items that nobody removed must not disappear, between two reads in one process. */
const goingBack: Checker = function* (history) {
  const last = new Map<string, Operation>()
  const inOrder = looks(history).sort((a, b) => a.op.returnedAt! - b.op.returnedAt!)
  for (const { op, seen } of inOrder) {
    const place = `${op.region} ${op.incarnation} ${op.session.name}`
    const before = last.get(place)
    last.set(place, op)
    // Overlapping calls have no order. Near caches get writes later.
    if (op.isCached) continue
    if (!before?.seen || before.returnedAt! >= (op.asOf ?? op.invokedAt)) continue
    // Either explains everything. A database can lose writes while its processes go on.
    if (mayBePurged(history, before, op.wallHigh) || isLostBetween(history, before, op)) continue
    const [was, is] = [before.seen.data.n ?? 0, seen.data.n ?? 0]
    if (is < was)
      yield violation(
        'GUAR-1',
        `${op.session.name} in ${op.region}: n was ${was} at ${before.returnedAt!.toFixed(0)} ms, and is ${is} for ${op.client} at ${op.returnedAt!.toFixed(0)} ms`,
      )
  }
}
