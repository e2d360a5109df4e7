/** Lets a replica that is closing or moving send its last commits to its peers, for at most a second. */

import type { Clock } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Links } from './peering/links.js'

const MAX_DRAIN_MS = 1_000
const POLL_MS = 5

/** Waits until all commits are on disk and acknowledged by every peer that is not catching up. */
export const flushToPeers = async (store: RecordStore, links: Links, clock: Clock): Promise<void> => {
  const deadline = clock.monotonic() + MAX_DRAIN_MS
  const hasUnackedCommits = () => [...links].some((link) => link.isLive && link.status.unacked > 0)
  while ((store.pendingCommits > 0 || hasUnackedCommits()) && clock.monotonic() < deadline)
    await sleep(clock, POLL_MS, true)
}
