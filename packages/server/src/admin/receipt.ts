/** Follows which regions hold the commits that this region has made so far. */

import type { Clock } from '@sojourn/core/internal'
import { sleep } from '@sojourn/core/internal'
import type { AdminLine, AdminReceipt, ReplicaStatus } from '@sojourn/wire'

/** The interval of checking if other regions hold the commits. Milliseconds. */
const LOOK_MS = 100
/** A line is repeated after this long, so that the caller does not time out. Milliseconds. */
const REPEAT_MS = 5_000

type Shards = ReadonlyMap<number, Pick<ReplicaStatus, 'head' | 'links'>>

export interface ReceiptHost {
  readonly region: string
  /** The status of each shard. */
  readonly shards: () => Promise<Shards>
  readonly clock: Clock
}

interface Delivery extends Pick<AdminReceipt, 'regions'> {
  /** True if a pending region is linked. */
  readonly isOnItsWay: boolean
}

/** Reports at once, and then repeatedly until every region holds the commits or the time is up. */
export const deliveries = async function* (
  { region, shards, clock }: ReceiptHost,
  waitMs: number,
): AsyncGenerator<Delivery> {
  let start = await shards()
  const until = clock.monotonic() + waitMs
  for (let now = start; ; now = await shards()) {
    // The successors of a split have all commits up to then.
    if (now.size !== start.size) start = now
    const links = [...now].flatMap(([shard, { head, links }]) =>
      Object.entries(links).map(([peer, { state, unacked }]) => ({
        peer,
        state,
        isHeld: head - unacked >= start.get(shard)!.head,
      })),
    )
    const pending = links.filter(({ isHeld }) => !isHeld)
    const regions: Record<string, 'held' | 'pending'> = { [region]: 'held' }
    for (const { peer } of links) regions[peer] = 'held'
    for (const { peer } of pending) regions[peer] = 'pending'
    yield { regions, isOnItsWay: pending.some(({ state }) => state !== 'down') }
    if (pending.length === 0 || clock.monotonic() >= until) return
    await sleep(clock, LOOK_MS)
  }
}

/** A line for each change. */
export const receiptInLines = async function* (
  host: ReceiptHost,
  waitMs: number,
): AsyncGenerator<AdminLine<'receipt'>> {
  let last = { text: '', at: 0 }
  for await (const { regions } of deliveries(host, waitMs)) {
    const line = { text: JSON.stringify(regions), at: host.clock.monotonic() }
    if (line.text === last.text && line.at < last.at + REPEAT_MS) continue
    last = line
    yield { regions }
  }
}
