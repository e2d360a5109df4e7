/** Shows the states of sessions to those who give out copies of them. Nothing here counts as a use of a session. */
import type { Data, LiveRecord, SessionKey } from '@sojourn/core/internal'
import { expiresAt, sameIdentity, writtenToken } from '@sojourn/core/internal'
import type { Entry, Reading } from '@sojourn/store'
import type { Runtime } from '../runtime.js'
import type { CatchUp } from './catch-up.js'

export class HeldStates {
  readonly #runtime: Runtime
  /** Until it is over, there are no copies: they would hide changes that a call finds at the peers. */
  readonly catchUp: Pick<CatchUp, 'isOver' | 'isCutOff'>

  constructor(runtime: Runtime, catchUp: CatchUp) {
    this.#runtime = runtime
    this.catchUp = catchUp
  }

  /** Resolves when the latest state of a session is in the journal, or refused; undefined if it is there. */
  written(key: SessionKey): Promise<void> | undefined {
    return this.#runtime.store.written(key)
  }

  /** The latest state of a session. Undefined unless it is live, in the journal, and in memory. */
  latest(key: SessionKey): HeldState | undefined {
    const { store, subjects, settings, fenced } = this.#runtime
    if (fenced || !this.catchUp.isOver || store.written(key)) return undefined
    const reading = store.read(key, 'memory') as Reading
    const now = settings.ports.clock.now()
    const isLive = reading.state === 'held' && subjects.shows(key, reading.record, now)
    return isLive ? new HeldState(store, reading, now) : undefined
  }
}

/** A session at one position. */
export class HeldState {
  readonly written: string
  /** When it was looked at, by the store's clock. */
  readonly now: number
  readonly #store: Runtime['store']
  readonly #entry: Entry

  /** @param entry holds a live record */
  constructor(store: Runtime['store'], entry: Entry, now: number) {
    this.written = writtenToken({ feed: store.actor, sequence: entry.sequence })
    this.now = now
    this.#store = store
    this.#entry = entry
  }

  get #record(): LiveRecord {
    return this.#entry.record as LiveRecord
  }

  get data(): Data {
    return this.#store.viewOf(this.#entry)!.data
  }

  get expiresAt(): number {
    return expiresAt(this.#record)
  }

  get lastUsedAt(): number {
    return this.#record.lease.stamp.time
  }

  get idleTimeoutMs(): number {
    return this.#record.lease.idleTimeoutMs
  }

  /** True if it differs from another state only in its data and its deadlines. */
  continues(other: HeldState): boolean {
    const [was, is] = [other.#record, this.#record]
    return was.limit.createdAt === is.limit.createdAt && sameIdentity(was.identity, is.identity)
  }
}
