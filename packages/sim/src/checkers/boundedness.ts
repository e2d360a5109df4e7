/**
 * Checks that the queues and caches of replicas [BOUND-2] and servers [BUDGET-1] stay within their limits, in every
 * status sample of a simulated run. Once the regions have settled, no call may be pending.
 */
import { violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

export const checkBoundedness: Checker = function* ({ samples, settledStates, bounds, clocksStepped }) {
  for (const sample of samples) {
    const measurements = [
      ['pending commits', sample.pendingCommits, bounds.maxPendingCommits],
      ['bytes of recent commits', sample.recentBytes, bounds.maxRecentBytes],
      ['cached sessions', sample.cacheEntries, bounds.maxCacheEntries],
      ['bytes of cached sessions', sample.cacheBytes, bounds.maxCacheBytes],
      ['bytes that wait for a checkpoint', sample.uncheckpointedBytes, bounds.maxUncheckpointedBytes],
      ['bytes for a socket', sample.bufferedBytes, bounds.maxBufferedBytes],
    ] as const
    for (const [label, value, bound] of measurements)
      if (value > bound)
        yield violation('BOUND-2', `${sample.region} at ${sample.at} ms: ${value} ${label}, ${bound} are allowed`)
    for (const [label, [value, bound]] of Object.entries(sample.memoryUse ?? {}))
      if (value > bound)
        yield violation('BUDGET-1', `${sample.region} at ${sample.at} ms: ${value} ${label}, ${bound} are allowed`)
  }
  for (const { region, status, sessions } of settledStates ?? []) {
    if (status.pending > 0) yield violation('BOUND-2', `${region} is at rest and ${status.pending} calls wait`)
    // The status counts expired sessions late after a clock jump, and one session may expire during the listing.
    if (!clocksStepped && Math.abs(status.sessions - sessions.size) > 1)
      yield violation('BOUND-2', `${region} counts ${status.sessions} sessions and lists ${sessions.size}`)
  }
}
