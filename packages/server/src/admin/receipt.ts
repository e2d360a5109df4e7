/**
 * Tells an operator which regions a logout has reached. It notes each shard's last commit, and polls the links until
 * each peer has the ends up to it. The result, a receipt, marks each region as `held` (it has them) or `pending`.
 */
import { type SessionApi, sleep } from '@sojourn/core/internal'
import { ADMIN_END_REASON, type AdminLine, type AdminReceipt, type AdminRequest } from '@sojourn/wire'
import type { EventsHost } from './events.js'

const POLL_MS = 100
/** An unchanged line is repeated after this long, so that the caller does not time out. */
const KEEP_ALIVE_MS = 5_000

export interface ReceiptHost extends EventsHost {
  readonly sessions: SessionApi
  /** How long `endAll` waits for linked regions to acknowledge the logouts. */
  readonly receiptWaitMs: number
}

interface Delivery extends Pick<AdminReceipt, 'regions'> {
  /** True if a pending region is linked or relayed, so that waiting for it can succeed. */
  readonly isInFlight: boolean
}

/** Yields the state immediately, and then on every poll until all regions hold the commits or the time is up. */
const pollDeliveries = async function* (
  { region, wholeRegion, clock }: ReceiptHost,
  waitMs: number,
): AsyncGenerator<Delivery> {
  const shards = () => wholeRegion.onShards('status', [])
  let baseline = await shards()
  const deadline = clock.monotonic() + waitMs
  for (let current = baseline; ; current = await shards()) {
    // After a split, the new shards contain all earlier commits, so their heads become the target.
    if (current.size !== baseline.size) baseline = current
    const links = [...current].flatMap(([shard, { head, links }]) =>
      Object.entries(links).map(([peer, { state, via, unacked, endsHeld = 0 }]) => ({
        peer,
        isReachable: state !== 'down' || via !== undefined,
        // `head` is the shard's last commit, so `head - unacked` is the last one that the peer has acknowledged.
        // Behind a backlog, the ends arrive long before that.
        isHeld: Math.max(head - unacked, endsHeld) >= baseline.get(shard)!.head,
      })),
    )
    const pendingLinks = links.filter(({ isHeld }) => !isHeld)
    const regions: Record<string, 'held' | 'pending'> = { [region]: 'held' }
    for (const { peer } of links) regions[peer] = 'held'
    for (const { peer } of pendingLinks) regions[peer] = 'pending'
    yield { regions, isInFlight: pendingLinks.some(({ isReachable }) => isReachable) }
    if (pendingLinks.length === 0 || clock.monotonic() >= deadline) return
    await sleep(clock, POLL_MS)
  }
}

/** Yields a line whenever the receipt changes, and repeats it as a keep-alive. */
export const streamReceipt = async function* (host: ReceiptHost, waitMs: number): AsyncGenerator<AdminLine<'receipt'>> {
  let lastLine = { text: '', at: 0 }
  for await (const { regions } of pollDeliveries(host, waitMs)) {
    const line = { text: JSON.stringify(regions), at: host.clock.monotonic() }
    if (line.text === lastLine.text && line.at < lastLine.at + KEEP_ALIVE_MS) continue
    lastLine = line
    yield { regions }
  }
}

/** Well below the caller's timeout, so that progress lines also keep the connection alive. */
const PROGRESS_INTERVAL_MS = 1_000

/**
 * Ends all sessions, for `sojourn end --all`. That can take long, so it yields the number of sessions left, and finally
 * a receipt. The work continues even if the caller disconnects.
 * @throws the errors of the session API's `endAll`
 */
export const streamEndAll = async function* (
  host: ReceiptHost,
  { write, reason = ADMIN_END_REASON }: AdminRequest<'endAll'>,
): AsyncGenerator<AdminLine<'endAll'>> {
  const { sessions, clock, receiptWaitMs } = host
  const pendingEnd = sessions.endAll({ reason, write })
  // Avoids an unhandled rejection if `endAll` fails after the caller has disconnected.
  pendingEnd.catch(() => {})
  let endedCount: number | undefined
  while (endedCount === undefined) {
    endedCount = await Promise.race([pendingEnd, sleep(clock, PROGRESS_INTERVAL_MS)])
    if (endedCount === undefined) yield { left: await sessions.count() }
  }
  let regions: AdminReceipt['regions'] = {}
  for await (const delivery of pollDeliveries(host, receiptWaitMs)) {
    // A region that is removed meanwhile stays pending.
    regions = { ...regions, ...delivery.regions }
    if (!delivery.isInFlight) break
  }
  yield { ended: endedCount, regions }
}
