/** Tells the failures of a link that show a running peer from those of an absent one. */
import { type ErrorCode, quoted, SojournError } from '@sojourn/core/internal'
import type { LinkFailure } from '@sojourn/wire'

/**
 * @internal The text of LINK_REGION_TAKEN for the new machine of a region, which recognizes it. It must fit into the
 * close frame of a WebSocket.
 */
export const AWAITS_PREVIOUS_STORE =
  "the region's previous machine still runs, and the new one waits until that has closed. Stop it"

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

/** The refusal of a region that was a peer. That region recognizes the text. */
export const removalError = (region: string) =>
  new SojournError('LINK_REGION', `${quoted(region)} was removed from the regions`)

/** True if a peer has said that it has removed this region. */
export const isRemoval = (failure: LinkFailure | undefined, region: string): boolean =>
  failure?.why === removalError(region).message

/**
 * @internal True if all peers refuse a region because it is no member. One of them must say that it has removed the
 * region, or they must be several former peers: a single one that does not know it may only have wrong `peers`.
 * @param failures the last error of each peer, or undefined for one with a link
 * @param hasHistory true if the region has been in sync with a peer
 * @example isRemovedByAll('eu', [replica.status().links.us?.lastError], true)
 */
export const isRemovedByAll = (
  region: string,
  failures: readonly (LinkFailure | undefined)[],
  hasHistory: boolean,
): boolean =>
  failures.every((failure) => failure?.code === 'LINK_REGION') &&
  ((hasHistory && failures.length > 1) || failures.some((failure) => isRemoval(failure, region)))
