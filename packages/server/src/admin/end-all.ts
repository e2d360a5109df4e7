/**
 * The admin call behind `sojourn end --all`. Ending every session can take long, so it streams the number of sessions
 * left, and finally a receipt that lists the regions that have received the logouts.
 */
import { type SessionApi, sleep } from '@sojourn/core/internal'
import { ADMIN_END_REASON, type AdminLine, type AdminReceipt, type AdminRequest } from '@sojourn/wire'
import { pollDeliveries, type ReceiptHost } from './receipt.js'

/** Well below the caller's timeout, so that progress lines also keep the connection alive. */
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
  const pendingEnd = sessions.endAll({ reason, write })
  // Avoids an unhandled rejection if `endAll` fails after the caller has disconnected.
  pendingEnd.catch(() => {})
  let endedCount: number | undefined
  while (endedCount === undefined) {
    endedCount = await Promise.race([pendingEnd, sleep(clock, PROGRESS_INTERVAL_MS)])
    if (endedCount === undefined) yield { left: await sessions.count() }
  }
  let regions: AdminReceipt['regions'] = {}
  for await (const delivery of pollDeliveries({ region, shards, clock }, receiptWaitMs)) {
    regions = delivery.regions
    if (!delivery.isInFlight) break
  }
  yield { ended: endedCount, regions }
}
