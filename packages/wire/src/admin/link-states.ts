/** Names the states of links for operators, so that commands, the console, warnings and metrics use the same words. */
import type { AdminStatus, LinkStatus, ReplicaStatus } from './status.js'

/** A link's state, or `stalled` for an open link whose catch-up makes no progress. */
export type LinkCondition = LinkStatus['state'] | 'stalled'

/** A relayed peer lags if its acknowledgements take this long. It is the threshold of the alert `SojournLag`. */
const MAX_RELAYED_LAG_MS = 10_000

/** True if there is a connection with the peer itself. */
export const isLinkOpen = ({ state }: Pick<LinkStatus, 'state'>): boolean => state === 'live' || state === 'lagging'

export const conditionOf = (link: LinkStatus): LinkCondition => {
  if (isLinkOpen(link)) return link.standing === 'alone' ? 'stalled' : link.state
  if (link.via === undefined) return 'down'
  return link.lag > MAX_RELAYED_LAG_MS ? 'lagging' : 'relayed'
}

/** Returns the condition in words, such as `live` or `relayed through eu`. */
export const conditionText = (link: LinkStatus): string =>
  link.via === undefined ? conditionOf(link) : `${conditionOf(link)} through ${link.via}`

/** True if writes reach the peer as they are made, directly or through a third region. */
export const isKeepingUp = (link: LinkStatus): boolean => ['live', 'relayed'].includes(conditionOf(link))

/** True if nothing crosses the link. */
const isDead = (link: LinkStatus): boolean => ['down', 'stalled'].includes(conditionOf(link))

/** True if a region has peers, and exchanges writes with none of them. */
export const isCutOff = ({ links }: Pick<ReplicaStatus, 'links'>): boolean =>
  Object.keys(links).length > 0 && Object.values(links).every(isDead)

/** The lag at which even a live link is reported. It is well above the heartbeat, which carries an idle peer's acks. */
export const SLOW_LINK_MS = 5_000

/** Returns a warning for the result of a lookup, if the region that answers is not in sync with all its peers. */
export const partialViewText = ({ region, replica }: Pick<AdminStatus, 'region' | 'replica'>): string | undefined => {
  const peers = Object.entries(replica.links)
    .filter(([, link]) => !isKeepingUp(link) || link.lag >= SLOW_LINK_MS)
    .map(([peer]) => peer)
  if (peers.length === 0) return undefined
  const names = new Intl.ListFormat('en').format(peers.sort())
  return `This is the view of ${region}, which is not in sync with ${names}. Sessions may have been created, renewed or ended there.`
}

/** Returns the lag to show. A dead link on which nothing waits has none, because 0 would say that it keeps up. */
export const shownLagOf = (link: LinkStatus): number | undefined =>
  isDead(link) && link.lag === 0 ? undefined : link.lag

/**
 * Sets the state of the relayed links in a status. Between processes, they travel as `down`, and `via` tells them
 * apart.
 */
export const withRelayedAs = (state: 'down' | 'relayed', status: ReplicaStatus): ReplicaStatus => ({
  ...status,
  links: Object.fromEntries(
    Object.entries(status.links).map(([peer, link]) => [peer, link.via === undefined ? link : { ...link, state }]),
  ),
})
