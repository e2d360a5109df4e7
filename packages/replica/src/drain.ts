/** Gives a replica that is closing or moving a moment to send its last commits to its peers. */

import type { Clock } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Links } from './peering/links.js'

/** The longest wait for the peers to acknowledge. */
const DRAIN_MS = 1_000
const DRAIN_STEP_MS = 5

/** Waits briefly until all commits are written, and acknowledged by the peers that had caught up. */
export const drain = async (store: RecordStore, links: Links, clock: Clock): Promise<void> => {
  const until = clock.monotonic() + DRAIN_MS
  const hasUnacked = () => [...links].some((link) => link.isLive && link.status.unacked > 0)
  while ((store.pendingCommits > 0 || hasUnacked()) && clock.monotonic() < until)
    await sleep(clock, DRAIN_STEP_MS, true)
}
