/** Tells the failures of a link that show a running peer from those of an absent one. */
import { type ConnectionFault, type ErrorCode, quoted, SojournError } from '@sojourn/core/internal'
import type { LinkFailure, LinkReason } from '@sojourn/wire'

/**
 * @internal The text of LINK_REGION_TAKEN for the new machine of a region, which recognizes it. It must fit into the
 * close frame of a WebSocket.
 */
export const AWAITS_PREVIOUS_STORE =
  "the region's previous machine still runs, and the new one waits until that has closed. Stop it"

/** Returns the reason of a failed connection. A peer's close frame has only a code and a text. */
export const reasonOf = (code: ErrorCode, fault: ConnectionFault | undefined, why: string): LinkReason => {
  if (code === 'LINK_UNREACHABLE') return fault ?? 'other'
  if (code === 'LINK_CLOSED') return fault ?? code
  return code === 'LINK_REGION_TAKEN' && why.endsWith(AWAITS_PREVIOUS_STORE) ? 'previous-machine' : code
}

/** @internal The remedy for a region that has several machines, each with its own disk. */
export const NEEDS_SERVER = 'The machines of a region need a server or a database'

/** @internal Link errors that mean that the peer is reachable, but one side is misconfigured. */
export const REFUSAL_CODES: ReadonlySet<ErrorCode> = new Set([
  'LINK_VERSION',
  'LINK_SECRET',
  'LINK_REGION',
  'LINK_CLUSTER',
  'LINK_SKEW',
  'LINK_TLS',
  'LINK_CERTIFICATE',
  'OPTIONS_DIFFER',
  'FRAME_INVALID',
  'FRAME_UNEXPECTED',
  'FRAME_TOO_LARGE',
  'RECORD_INVALID',
  'CHANGE_INVALID',
])

/**
 * @internal True if a link's error shows that the peer runs, and so may have sessions and logouts that we lack.
 * @example isRefusal(replica.status().links.us?.lastError)
 */
export const isRefusal = (failure: LinkFailure | undefined): failure is LinkFailure =>
  failure !== undefined && REFUSAL_CODES.has(failure.code)

/**
 * @internal True if the peer's address has answered, but not with a WebSocket. A status of 5xx does not count: it is how
 * a proxy reports that the peer is absent.
 * @example isWrongAnswer(replica.status().links.us?.lastError)
 */
export const isWrongAnswer = (failure: LinkFailure | undefined): failure is LinkFailure =>
  failure?.reason === 'not-websocket' || (failure?.reason === 'http-status' && !/response: 5\d\d/.test(failure.why))

/** A removal counts for this long, unless the peer repeats it. */
const REMOVAL_MS = 20_000

/** The removed region recognizes this text. */
const removalError = (region: string) =>
  new SojournError('LINK_REGION', `${quoted(region)} was removed from the regions`)

/**
 * The refusal of a region that is no peer.
 * @param wasRemoved true only after a call of `removePeer`, because that region then stops serving
 */
export const unlistedError = (region: string, ownRegion: string, wasRemoved: boolean) =>
  wasRemoved
    ? removalError(region)
    : new SojournError(
        'LINK_REGION',
        `${quoted(region)} is not a peer of ${quoted(ownRegion)}. Add it to its \`peers\``,
      )

/** True if a peer has said that it has removed this region. */
const isRemoval = (failure: LinkFailure | undefined, region: string): boolean =>
  failure?.code === 'LINK_REGION' && failure.why === removalError(region).message

/** Turns an old removal into a closed link, because the peer may be gone, and then cannot take it back. */
export const unlessLapsed = (failure: LinkFailure | undefined, region: string, now: number): LinkFailure | undefined =>
  failure && Math.abs(now - failure.at) >= REMOVAL_MS && isRemoval(failure, region)
    ? { ...failure, code: 'LINK_CLOSED', reason: 'LINK_CLOSED' }
    : failure

/**
 * @internal True if all peers refuse a region because it is no member, and one of them says that it has removed the
 * region. Peers that only do not know it may share a list with a typo.
 * @param failures the last error of each peer, or undefined for one with a link
 * @example isRemovedByAll('eu', [replica.status().links.us?.lastError])
 */
export const isRemovedByAll = (region: string, failures: readonly (LinkFailure | undefined)[]): boolean =>
  failures.every((failure) => failure?.code === 'LINK_REGION') && failures.some((failure) => isRemoval(failure, region))
