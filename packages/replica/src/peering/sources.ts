/**
 * Decides from which peers a replica copies the past. Every peer has all sessions, so a new region that took each feed
 * from its beginning would get every session from each of them.
 *
 * So a link is *paused* if we have nothing of its feed, and another linked peer, its *source*, has a part of it. The
 * paused peer counts as unlinked, which makes the source relay its writes, and report how far they reach (`holds`). The
 * link then continues from there, with deltas. Its ends, answers and awaited writes arrive in the meantime, too.
 */
import type { FeedId } from '@sojourn/core/internal'
import type { ReplicationProgress } from './replication-progress.js'

/** A link, with the facts that the choice needs. */
export interface SourceCandidate {
  readonly feed: FeedId
  /** False for a peer of an earlier version. */
  readonly canPause: boolean
  /** True for a peer that hangs, and so is no source. */
  readonly isStalled: boolean
}

/**
 * Returns the links to pause. The link whose scan has come furthest is preferred as a source, so that no progress is
 * lost when a connection is reset.
 */
export const linksToPause = <Link extends SourceCandidate>(
  links: readonly Link[],
  progress: Pick<ReplicationProgress, 'through' | 'scannedThrough' | 'ackedBy'>,
): Link[] => {
  const sources: Link[] = []
  const paused: Link[] = []
  for (const link of links.toSorted((a, b) => progress.scannedThrough(b.feed) - progress.scannedThrough(a.feed))) {
    const hasSource = sources.some((source) => !source.isStalled && progress.ackedBy(source.feed, link.feed) > 0)
    if (link.canPause && hasSource && progress.through(link.feed) === 0) paused.push(link)
    else sources.push(link)
  }
  return paused
}
