/**
 * The context that all parts of a replica share. `Runtime` implements it, and passes itself to each part. A part that
 * needs other parts extends the interface with them, and so declares its dependencies without importing `Runtime`.
 */
import type { RecordStore } from '@sojourn/store'
import type { TrustedClock } from './agreement/trusted-clock.js'
import type { Events } from './events.js'
import type { ReplicaSettings } from './options.js'
import type { PeerLink } from './peering/peer.js'

export interface ReplicaContext {
  readonly settings: ReplicaSettings
  readonly clock: TrustedClock
  readonly store: RecordStore
  readonly events: Events
  readonly totals: ReturnType<typeof newTotals>
  /** The established links. They are created last, so a part must not use them in its constructor. */
  readonly links: Iterable<PeerLink> & {
    readonly size: number
    get(region: string): PeerLink | undefined
    relayOf(region: string): string | undefined
  }
  readonly reportFault: (error: unknown) => void
}

/** The counters that a replica reports as `status().totals`. */
export const newTotals = () => ({
  commits: 0,
  refused: {} as Record<string, number>,
  repaired: { read: 0, digest: 0, corrupt: 0 },
  refusedItems: 0,
  catchUps: 0,
  fullCatchUps: 0,
  corrupt: 0,
  conflicts: 0,
  reused: 0,
  /** The sessions that expired, except those that a partitioned or lagging region had used last, and may have renewed. */
  expired: 0,
  /** The sessions that expired at an age of less than twice their idle timeout. */
  expiredYoung: 0,
  /** The records that garbage collection has deleted. */
  collected: 0,
})
