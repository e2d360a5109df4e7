/** Tells the failures of a link that show a running peer from those of an absent one. */
import type { ErrorCode } from '@sojourn/core/internal'
import type { LinkFailure } from '@sojourn/wire'

/**
 * @internal The text of LINK_REGION_TAKEN for the new machine of a region, which recognizes it. It must fit into the
 * close frame of a WebSocket.
 */
export const AWAITS_PREVIOUS_STORE =
  "the region's previous machine still runs, and the new one waits until that has closed. Stop it"

/** @internal Link errors that mean that the peer is reachable, but one side is misconfigured. */
export const REFUSAL_CODES: ReadonlySet<ErrorCode> = new Set([
  'LINK_VERSION',
  'LINK_SECRET',
  'LINK_REGION',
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
