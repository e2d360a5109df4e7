/**
 * Checks that expired data is really removed [EXP-4]. At the end of a simulated run, after all sessions and tombstones
 * have expired, no region may hold a session, a tombstone, a cache entry or a record on disk.
 */
import { violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

export const checkNothingLeft: Checker = function* ({ statesAfterExpiry }) {
  for (const { region, sessions, status, diskRows } of statesAfterExpiry ?? []) {
    if (sessions.size > 0) yield violation('EXP-4', `${region} still shows ${[...sessions.keys()].join(', ')}`)
    const leftovers = {
      ...status,
      'rows of records': diskRows?.r ?? 0,
    }
    for (const [label, count] of Object.entries(leftovers))
      if (count > 0) yield violation('EXP-4', `${region} is left with ${count} ${label}`)
  }
}
