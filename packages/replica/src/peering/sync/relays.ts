/**
 * Judges whether a peer without a link is *relayed*: a third region is linked with both sides, and passes their writes
 * and acknowledgements on.
 *
 * Acknowledgements alone cannot show that, because an idle peer sends none, just like a dead one. But each heartbeat
 * lists the feeds that its sender receives directly, and a region sends one as soon as that list changes.
 */
import type { Peer } from '../peer.js'
import type { ReplicationProgress } from './replication-progress.js'

/**
 * Returns the region through which a peer is relayed. Undefined if the peer has a link, or if no linked region has one
 * to it.
 * @param linked the peers to which we have a link
 */
export const relayOf = (
  region: string,
  linked: readonly Peer[],
  progress: Pick<ReplicationProgress, 'regionOf'>,
): string | undefined => {
  if (linked.some((peer) => peer.region === region)) return undefined
  return linked.find(({ directFeeds }) => [...directFeeds].some((feed) => progress.regionOf(feed) === region))?.region
}
