/**
 * Gives read access to the committed states of sessions, so that a server can answer with their differences.
 * These reads do not extend a session's idle deadline.
 */
import type { Data, LiveRecord, SessionKey } from '@sojourn/core/internal'
import { expiresAt, formatWritePosition, sameIdentity } from '@sojourn/core/internal'
import type { Entry, RecordRead } from '@sojourn/store'
import type { Runtime } from '../runtime.js'
import type { CatchUp } from './catch-up.js'

export class HeldStates {
  readonly #runtime: Runtime
  /** Nothing may be cached while the replica is lagging, because a cache would hide changes that a call would fetch. */
  readonly catchUp: Pick<CatchUp, 'isComplete' | 'isCutOff' | 'isStarting'>

  constructor(runtime: Runtime, catchUp: CatchUp) {
    this.#runtime = runtime
    this.catchUp = catchUp
  }

  /** Returns the latest state of a session if it is live, journaled and in memory, and otherwise undefined. */
  latest(key: SessionKey): HeldState | undefined {
    const { store, subjects, clock, fenced, intake } = this.#runtime
    if (fenced || !this.catchUp.isComplete || store.whenJournaled(key)) return undefined
    const reading = store.read(key, 'memory') as RecordRead
    const now = clock.now()
    const isLive =
      reading.state === 'held' &&
      subjects.isLive(key, reading.record, now) &&
      subjects.cutoffs.isCurrent(key, reading.record) &&
      !intake.refusedLogouts.refusalOf(key, reading.record)
    return isLive ? new HeldState(store, reading, now) : undefined
  }
}

/** A snapshot of a session at one commit. */
export class HeldState {
  /** The token that identifies the commit, as in `session.written`. */
  readonly written: string
  /** The time of the snapshot, by the replica's clock. */
  readonly now: number
  readonly #store: Runtime['store']
  readonly #entry: Entry

  /** @internal @param entry holds a live record */
  constructor(store: Runtime['store'], entry: Entry, now: number) {
    this.written = formatWritePosition({ feed: store.actor, sequence: entry.sequence })
    this.now = now
    this.#store = store
    this.#entry = entry
  }

  get #record(): LiveRecord {
    return this.#entry.record as LiveRecord
  }

  get data(): Data {
    return this.#store.viewOf(this.#entry)!.fields
  }

  /** The size of the encoded record, in bytes. */
  get size(): number {
    return this.#entry.size
  }

  get expiresAt(): number {
    return expiresAt(this.#record)
  }

  get lastUsedAt(): number {
    return this.#record.idle.timestamp.time
  }

  get idleTimeoutMs(): number {
    return this.#record.idle.idleTimeoutMs
  }

  /** Returns true if this state differs from `other` only in its data and deadlines. */
  continues(other: HeldState): boolean {
    const previous = other.#record
    const current = this.#record
    return previous.limit.createdAt === current.limit.createdAt && sameIdentity(previous.identity, current.identity)
  }
}
