/**
 * Tells an operator which regions a logout has reached. It notes each shard's last commit, and polls the links until
 * each peer has acknowledged it. The result, a receipt, marks each region as `held` (it has the commits) or `pending`.
 */
import { type Clock, sleep } from '@sojourn/core/internal'
import type { AdminLine, AdminReceipt, ReplicaStatus } from '@sojourn/wire'

const POLL_MS = 100
/** An unchanged line is repeated after this long, so that the caller does not time out. */
const KEEP_ALIVE_MS = 5_000

type ShardStatuses = ReadonlyMap<number, Pick<ReplicaStatus, 'head' | 'links'>>

export interface ReceiptHost {
  readonly region: string
  readonly shards: () => Promise<ShardStatuses>
  readonly clock: Clock
}

interface Delivery extends Pick<AdminReceipt, 'regions'> {
  /** True if a pending region is connected, so that waiting for it can succeed. */
  readonly isInFlight: boolean
}

/** Yields the state immediately, and then on every poll until all regions hold the commits or the time is up. */
export const pollDeliveries = async function* (
  { region, shards, clock }: ReceiptHost,
  waitMs: number,
): AsyncGenerator<Delivery> {
  let baseline = await shards()
  const deadline = clock.monotonic() + waitMs
  for (let current = baseline; ; current = await shards()) {
    // After a split, the new shards contain all earlier commits, so their heads become the target.
    if (current.size !== baseline.size) baseline = current
    const links = [...current].flatMap(([shard, { head, links }]) =>
      Object.entries(links).map(([peer, { state, unacked }]) => ({
        peer,
        state,
        // `head` is the shard's last commit, so `head - unacked` is the last one that the peer has acknowledged.
        isHeld: head - unacked >= baseline.get(shard)!.head,
      })),
    )
    const pendingLinks = links.filter(({ isHeld }) => !isHeld)
    const regions: Record<string, 'held' | 'pending'> = { [region]: 'held' }
    for (const { peer } of links) regions[peer] = 'held'
    for (const { peer } of pendingLinks) regions[peer] = 'pending'
    yield { regions, isInFlight: pendingLinks.some(({ state }) => state !== 'down') }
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
