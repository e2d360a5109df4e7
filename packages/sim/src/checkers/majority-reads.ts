/**
 * Checks that a read sees every write that was acknowledged before it, whenever their quorums must overlap [QUO-3]. The
 * usual case is a majority read after a majority write, but all pairs of consistency levels are covered.
 */
import { answersWithData, findMissingWrites, isSeenByQuorum, violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

export const checkMajorityReads: Checker = function* (history) {
  for (const answer of answersWithData(history)) {
    const { op } = answer
    // Local reads are checked, too: they overlap with a write that all regions hold.
    if (op.kind !== 'get') continue
    for (const description of findMissingWrites(history, answer, isSeenByQuorum))
      yield violation('QUO-3', `read at ${op.level} in ${op.region} at ${op.invokedAt.toFixed(0)} ms: ${description}`)
  }
}
