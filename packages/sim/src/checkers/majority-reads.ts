/** Checks that a majority read sees every majority write acknowledged before it. */
import { isSeenByQuorum, lackedBy, looks, violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

/** Applies to all pairs of levels whose regions must overlap. */
export const majorityReads: Checker = function* (history) {
  for (const look of looks(history)) {
    const { op } = look
    // A local read is enough for a write that all regions hold.
    if (op.kind !== 'get') continue
    for (const what of lackedBy(history, look, isSeenByQuorum))
      yield violation('QUO-3', `read at ${op.level} in ${op.region} at ${op.invokedAt.toFixed(0)} ms: ${what}`)
  }
}
