/**
 * The admin call behind `sojourn end --all`. Ending every session can take long, so it streams the number of sessions
 * left, and finally a receipt that lists the regions that have received the logouts.
 */

import type { SessionApi } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import { ADMIN_END_REASON, type AdminLine, type AdminReceipt, type AdminRequest } from '@sojourn/wire'
import { pollDeliveries, type ReceiptHost } from './receipt.js'

/** The interval of progress lines. It is well below the caller's timeout. */
const PROGRESS_INTERVAL_MS = 1_000

export interface EndAllHost extends ReceiptHost {
  readonly sessions: Pick<SessionApi, 'count' | 'endAll'>
  /** How long the receipt waits for linked regions to acknowledge the logouts. */
  readonly receiptWaitMs: number
}

/**
 * Ends all sessions and yields progress lines. The work continues even if the caller disconnects.
 * @throws the errors of the session API's `endAll`
 */
export const streamEndAll = async function* (
  { region, shards, sessions, clock, receiptWaitMs }: EndAllHost,
  { write, reason = ADMIN_END_REASON }: AdminRequest<'endAll'>,
): AsyncGenerator<AdminLine<'endAll'>> {
  const ending = sessions.endAll({ reason, write })
  // Avoids an unhandled rejection if it fails after the caller has disconnected.
  ending.catch(() => {})
  let ended: number | undefined
  while (ended === undefined) {
    ended = await Promise.race([ending, sleep(clock, PROGRESS_INTERVAL_MS)])
    if (ended === undefined) yield { left: await sessions.count() }
  }
  let regions: AdminReceipt['regions'] = {}
  for await (const delivery of pollDeliveries({ region, shards, clock }, receiptWaitMs)) {
    regions = delivery.regions
    if (!delivery.isInFlight) break
  }
  yield { ended, regions }
}
