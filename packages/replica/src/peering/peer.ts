/** A linked region, as the parts of a replica see it that send messages to it. */
import type { FeedId } from '@sojourn/core/internal'
import type { LinkCapability, Message } from '@sojourn/wire'

/** The other side of an established link. Each link has its own object, so it also identifies the link. */
export interface Peer {
  readonly region: string
  /** The id of the peer's current feed: the numbered writes of this run of its store. */
  readonly feed: FeedId
  /** The feeds that the peer gets without us: its own, and those of its other links. We do not relay their entries. */
  directFeeds: ReadonlySet<FeedId>
}

/** The sending side of a `Link`, for the parts on which the link itself depends. */
export interface PeerLink {
  readonly peer: Peer
  readonly hasCapacity: boolean
  /** How far this replica has the peer's feed. */
  readonly peerHead: { isCompleteAt(time: number): boolean }
  can(capability: LinkCapability): boolean
  send(message: Message): void
}
