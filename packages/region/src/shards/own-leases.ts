/**
 * Renews this process's *leases*, its rights to run shards, and knows until when they are valid. The renewals also show
 * whether a database is slow or away. Leases expire in real time. The database's silence is measured on the blame
 * clock, which leaves out the time in which this process was blocked.
 */
import { type BlameClock, blameClockOf, type Clock, type Roster, type SharedStorage } from '@sojourn/core/internal'
import { LeaseLength } from './lease-length.js'
import { countFailure, type Failure } from './shard-state.js'

/** A lease is renewed this many times within its period. */
export const RENEWALS_PER_LEASE = 3
/** This share of a lease stays unused, because clocks may run at slightly different speeds. */
const CLOCK_MARGIN = 0.1

/** A renewal that has succeeded. */
export interface RenewedRoster {
  readonly roster: Roster
  readonly requestedAt: number
  /** True if the leases had expired before it. */
  readonly hadLeasesExpired: boolean
  /** True if the database had left renewals unanswered while this process ran. */
  readonly wasDatabaseSilent: boolean
}

/**
 * Returns the time at which we consider a lease expired. It counts from when the renewal was requested, which is the
 * earliest moment at which the storage can have made it.
 */
const expiryOf = (requestedAt: number, leaseMs = Number.POSITIVE_INFINITY): number =>
  requestedAt + leaseMs * (1 - CLOCK_MARGIN)

export class OwnLeases {
  readonly length: LeaseLength
  /** The renewals that have failed since the last success. */
  failure: Failure | undefined
  readonly #storage: SharedStorage
  readonly #clock: Clock
  readonly #blameClock: BlameClock
  #validUntil = 0
  /** The length of the database outage that has just ended. It is reported once, and then reset to 0. */
  #outageMs = 0
  /** The time of the first renewal since the last answer. Undefined while none is unanswered. */
  #unansweredSince: number | undefined

  constructor(storage: SharedStorage, clock: Clock) {
    this.#storage = storage
    this.#clock = clock
    this.length = new LeaseLength(storage.leaseMs ?? 0)
    this.#blameClock = blameClockOf(clock)
  }

  /** True while the leases are certainly valid. */
  get areValid(): boolean {
    return this.#clock.monotonic() < this.#validUntil
  }

  /** How long a database has not answered the renewals. */
  get silentMs(): number {
    const now = this.#blameClock.monotonic()
    return now - (this.#unansweredSince ?? now)
  }

  /** True if the leases have expired because the database is away, and not merely slow. */
  get isStorageAway(): boolean {
    return !this.areValid && this.silentMs > this.length.ms * (1 - CLOCK_MARGIN)
  }

  /**
   * Renews the leases once, or records the {@link failure}.
   * @param dueAt when the renewal should have begun
   * @param dropLost gives up the shards that the roster no longer lists. The leases count again only after that
   */
  async renew(dueAt: number, dropLost: (renewal: RenewedRoster) => void): Promise<void> {
    const { leaseMs } = this.#storage
    const requestedAt = this.#clock.monotonic()
    if (leaseMs !== undefined) this.#unansweredSince ??= this.#blameClock.monotonic()
    const wantedMs = leaseMs === undefined ? undefined : this.length.ms
    // The storage may shorten the leases even if its answer is lost.
    this.#validUntil = Math.min(this.#validUntil, expiryOf(requestedAt, wantedMs))
    try {
      const roster = await this.#storage.renew(wantedMs)
      const now = this.#clock.monotonic()
      const hadLeasesExpired = !this.areValid
      const wasDatabaseSilent = this.silentMs >= (leaseMs ?? Infinity) / RENEWALS_PER_LEASE
      this.#outageMs = this.isStorageAway ? this.silentMs : 0
      this.#unansweredSince = undefined
      if (!this.failure) this.length.record(now - dueAt, now)
      dropLost({ roster, requestedAt, hadLeasesExpired, wasDatabaseSilent })
      this.#validUntil = expiryOf(requestedAt, roster.leaseMs ?? leaseMs)
      this.failure = undefined
    } catch (error) {
      this.failure = countFailure(this.failure, error)
    }
  }

  /** Returns the length of an outage that has just ended, and otherwise 0. */
  takeEndedOutageMs(): number {
    const ms = this.#outageMs
    this.#outageMs = 0
    return ms
  }
}
