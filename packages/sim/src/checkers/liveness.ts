/** Checks that calls succeed on a bad day, while one process of the region could serve alone [LIVE-1]. */
import { violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

const OUTAGE_CODES: readonly (string | undefined)[] = [
  'UNAVAILABLE',
  'TIMEOUT',
  'CONNECTION_LOST',
  'STORE_FAILED',
  'STORE_FENCED',
  'SHARD_MOVED',
]

export const checkLiveness: Checker = function* ({ faultWindows, operations }) {
  for (const { region, from, until, mustServeFrom } of faultWindows) {
    if (mustServeFrom === undefined) continue
    for (const op of operations)
      if (
        op.region === region &&
        op.invokedAt >= mustServeFrom &&
        op.invokedAt < until &&
        OUTAGE_CODES.includes(op.code)
      )
        yield violation(
          'LIVE-1',
          `${op.kind} at process ${op.process} of ${region} failed with ${op.code}, ${(op.invokedAt - from).toFixed(0)} ms into a fault that one process could serve through`,
        )
  }
}
