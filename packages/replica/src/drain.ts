/** Lets a closing replica send its last commits. */

import type { Clock } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Links } from './peering/links.js'

/** The time for peers in step to receive the last commits before closing. */
const DRAIN_MS = 1_000
const DRAIN_STEP_MS = 5

/** Waits briefly until links in step have sent the last commits. */
export const drain = async (store: RecordStore, links: Links, clock: Clock): Promise<void> => {
  const until = clock.monotonic() + DRAIN_MS
  const isOwed = () => [...links].some((link) => link.isLive && link.status.unacked > 0)
  while ((store.pendingCommits > 0 || isOwed()) && clock.monotonic() < until) await sleep(clock, DRAIN_STEP_MS, true)
}
