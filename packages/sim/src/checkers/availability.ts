/**
 * Checks that a call reaches its quorum whenever enough regions are healthy [QUO-6]. For each `QUORUM_UNMET`, it looks
 * for a large enough set of regions without recent faults; if there is one, the failure is a violation.
 */
import { violation } from '../world/expectations.js'
import type { Checker, FaultWindow, History, Operation } from '../world/history.js'

/** The time that links and catch-ups may need after a repair. */
const RECOVERY_MS = 30_000
/** The longest additional delay that a hanging peer may cause. */
const STALL_MS = 500
/** An answer may need this many network or disk delays: a round trip with a disk write, repeated after a stall. */
const MAX_DELAYS = 8

/** Only calls that need at most a majority, and whose timeout is long enough, are checked. */
export const checkAvailability: Checker = function* (history) {
  const { operations, maxHealthyDelayMs } = history
  for (const op of operations) {
    if (op.code !== 'QUORUM_UNMET' || op.need > Math.floor(op.members / 2) + 1) continue
    if (op.timeoutMs < STALL_MS + MAX_DELAYS * maxHealthyDelayMs) continue
    const healthyRegions = healthyRegionsFor(op, history)
    if (healthyRegions.length >= op.need)
      yield violation(
        'QUO-6',
        `${op.kind} at ${op.level} in ${op.region} at ${op.invokedAt.toFixed(0)} ms was unmet, though all was well in and between ${healthyRegions.join(', ')}`,
      )
  }
}

/** Returns the largest set of regions, including that of the call, without recent faults in or between them. */
const healthyRegionsFor = (op: Operation, { faultWindows, incarnations }: History): readonly string[] => {
  const until = op.returnedAt ?? Number.POSITIVE_INFINITY
  const recentFaults = faultWindows.filter(
    (faultWindow) => faultWindow.from <= until && faultWindow.until + RECOVERY_MS >= op.invokedAt,
  )
  const longRunningRegions = incarnations
    .filter(({ at }) => at + RECOVERY_MS < op.invokedAt)
    .map(({ region }) => region)
  const candidates = [...new Set(longRunningRegions)].filter(
    (region) => !recentFaults.some((faultWindow) => faultWindow.region === region),
  )
  if (!candidates.includes(op.region)) return []
  let largestSet: readonly string[] = []
  for (const regionSet of subsetsOf(candidates))
    if (
      regionSet.includes(op.region) &&
      regionSet.length > largestSet.length &&
      !recentFaults.some((faultWindow) => affectsLinksWithin(faultWindow, regionSet))
    )
      largestSet = regionSet
  return largestSet
}

/** Returns all subsets of a list. The bits of a counter select the members of each. */
const subsetsOf = (regions: readonly string[]): string[][] =>
  Array.from({ length: 2 ** regions.length }, (_, bits) => regions.filter((_, index) => (bits >> index) & 1))

/** Returns true if the fault affects a network direction between two regions of the set. */
const affectsLinksWithin = ({ ways }: FaultWindow, regionSet: readonly string[]): boolean =>
  ways.some((way) => way.split('>').every((machine) => regionSet.includes(machine)))
