/** Lets a replica that is closing or moving send its last commits to its peers, for at most a second. */

import { sleep } from '@sojourn/core/internal'
import type { ReplicaContext } from './context.js'
import type { Links } from './peering/links.js'

const MAX_DRAIN_MS = 1_000
const POLL_MS = 5

interface DrainContext extends ReplicaContext {
  readonly links: Links
}

/**
 * Waits until the commits made so far are on disk, and acknowledged by every peer that is not catching up. Later ones
 * do not count: they come from the peers, which may never stop writing.
 */
export const flushToPeers = async ({ store, clock, links }: DrainContext): Promise<void> => {
  const deadline = clock.monotonic() + MAX_DRAIN_MS
  const last = store.committed + store.pendingCommits
  const isFlushed = () => {
    const laterCommits = store.committed - last
    if (laterCommits < 0 && store.pendingCommits > 0) return false
    return [...links].every((link) => !link.isLive || link.status.unacked <= Math.max(0, laterCommits))
  }
  while (!isFlushed() && clock.monotonic() < deadline) await sleep(clock, POLL_MS, true)
}
