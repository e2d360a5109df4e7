/** Ends all sessions of a region, and streams how many are left. */

import type { SessionApi } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import { ADMIN_END_REASON, type AdminLine, type AdminReceipt, type AdminRequest } from '@sojourn/wire'
import { deliveries, type ReceiptHost } from './receipt.js'

/** The interval of progress lines, well below the caller's timeout. Milliseconds. */
const REPORT_MS = 1_000

export interface EndAllHost extends ReceiptHost {
  readonly sessions: Pick<SessionApi, 'count' | 'endAll'>
  /** The time that the receipt waits for linked regions, milliseconds. */
  readonly receiptWaitMs: number
}

/**
 * Continues even if the caller has disconnected.
 * @throws the errors of the session API's `endAll`
 */
export const endAllInLines = async function* (
  { region, shards, sessions, clock, receiptWaitMs }: EndAllHost,
  { write, reason = ADMIN_END_REASON }: AdminRequest<'endAll'>,
): AsyncGenerator<AdminLine<'endAll'>> {
  const ending = sessions.endAll({ reason, write })
  // The caller may have disconnected before it fails.
  ending.catch(() => {})
  let ended: number | undefined
  while (ended === undefined) {
    ended = await Promise.race([ending, sleep(clock, REPORT_MS)])
    if (ended === undefined) yield { left: await sessions.count() }
  }
  let regions: AdminReceipt['regions'] = {}
  for await (const delivery of deliveries({ region, shards, clock }, receiptWaitMs)) {
    regions = delivery.regions
    if (!delivery.isOnItsWay) break
  }
  yield { ended, regions }
}
