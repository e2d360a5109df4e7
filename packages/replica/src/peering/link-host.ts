/** The interface through which a link uses the rest of its replica, and the other links. */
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
import type { LastFrame } from './segments.js'
import type { SharedOptions } from './shared-options.js'

export interface LinkHost<Link> {
  readonly region: string
  readonly store: RecordStore
  readonly progress: ReplicationProgress
  readonly frames: LastFrame
  readonly clock: TrustedClock
  readonly limits: Limits
  readonly heartbeatMs: number
  readonly linkTimeoutMs: number
  readonly maxClockSkewMs: number
  /** Returns the feeds that we receive directly, except those of stalled peers. */
  linked(): readonly FeedId[]
  isOwner(): boolean
  isAwaited(): boolean
  /** See {@link OutboundOptions.awaits}. */
  awaits(after: number, through: number): boolean
  /** Called when a link has received news about the progress of other regions. */
  learned(from: Link): void
  /** Completes all possible acknowledgements on all links. */
  settle(): void
  /** Called when we have everything that the peer has sent, which shows that it is not stalled. */
  delivered(link: Link): void
  /** See `ShardRole`. */
  readonly copiesEnded: (() => Promise<unknown> | undefined) | undefined
  readonly intake: Intake
  readonly repair: RecordRepair
  readonly reads: QuorumReads
  readonly digests: Digests
  readonly outbox: Pick<Outbox, 'greet' | 'received'>
  readonly options: SharedOptions
  readonly format: FormatGate
  readonly split: SplitGate
  moved(link: Link, state: 'live' | 'lagging'): void
  failed(error: unknown): void
}
