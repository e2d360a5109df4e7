/**
 * The interface through which a link uses the rest of its replica, and the other links. A *feed* is the numbered writes
 * of one run of a store.
 */
import type { FeedId, Limits } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { Digests } from '../agreement/digests.js'
import type { QuorumReads } from '../agreement/quorum-reads.js'
import type { RecordRepair } from '../agreement/record-repair.js'
import type { TrustedClock } from '../agreement/trusted-clock.js'
import type { SplitGate } from '../moving/split-gate.js'
import type { Outbox } from '../outbox/outbox.js'
import type { FormatGate } from './format-gate.js'
import type { Intake } from './intake.js'
import type { ReplicationProgress } from './replication-progress.js'
import type { FrameCache } from './segments.js'
import type { SharedOptions } from './shared-options.js'

export interface LinkHost<Link> {
  readonly region: string
  readonly store: RecordStore
  readonly progress: ReplicationProgress
  readonly frameCache: FrameCache
  readonly clock: TrustedClock
  readonly limits: Limits
  readonly heartbeatMs: number
  readonly linkTimeoutMs: number
  readonly maxClockSkewMs: number
  /** Returns the feeds that we receive over our own links, except those of stalled peers. */
  directFeeds(): readonly FeedId[]
  /** Returns false if another process may have taken over this shard. */
  isOwner(): boolean
  /** Returns true if any write waits for its quorum. */
  hasWaitingWrites(): boolean
  /** Returns true if a write waits for the acknowledgement of a commit in this range. */
  isAwaitingRange(after: number, through: number): boolean
  /** Called when a link has learned that a region has replicated more, which the other links may have to relay. */
  onPeerProgress(from: Link): void
  /** Completes all possible acknowledgements on all links. */
  settleAcks(): void
  /** Called when we have everything that the peer has sent, which shows that it is not stalled. */
  onFullyReceived(link: Link): void
  /** Resolves when no other process caches a state older than the commits so far. Undefined if none does. */
  readonly copiesEnded: (() => Promise<unknown> | undefined) | undefined
  readonly intake: Intake
  readonly repair: RecordRepair
  readonly reads: QuorumReads
  readonly digests: Digests
  readonly outbox: Pick<Outbox, 'greet' | 'received'>
  readonly sharedOptions: SharedOptions
  readonly format: FormatGate
  readonly split: SplitGate
  /** Called when a link changes between sending new commits (`live`) and catching its peer up (`lagging`). */
  onStateChange(link: Link, state: 'live' | 'lagging'): void
  onError(error: unknown): void
}
