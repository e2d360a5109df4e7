/**
 * The clock that a replica uses for deadlines. It is the wall clock, unless that has jumped or disagrees with the
 * peers; then the time is clamped to a plausible range (see `clock-trust.ts`). A wrong clock must not expire or purge
 * live sessions.
 */
import type { Clock, Timer } from '@sojourn/core/internal'
import { type ClockSkew, clockSkewOf } from './clock-trust.js'

/** The smallest skew that counts. The clocks are read one after the other, and the thread may pause in between. */
const MIN_SKEW_MS = 1_000
/** The time for which a peer's clock is remembered. */
const PEER_MEMORY_MS = 60_000
/** After this time without peers, a jump back is accepted. After any jump, nothing is purged for the same time. */
const SETTLE_MS = 600_000
/** A replica with peers waits this long for their clocks before it emits expiries or purges records. */
const FIRST_REPORT_MS = 60_000

/** The clock as reported to other regions. */
export interface ShownClock {
  /** The wall clock, milliseconds since the epoch. */
  readonly clock: number
  /** True if the region trusts it. */
  readonly isClockSure: boolean
}

interface PeerClock {
  readonly offset: number
  readonly isSure: boolean
  readonly at: number
}

export interface TrustedClockOptions {
  readonly clock: Clock
  readonly maxSkewMs: number
  readonly isPeer: (region: string) => boolean
  readonly peerCount: () => number
}

export class TrustedClock implements Clock {
  readonly #options: TrustedClockOptions
  readonly #peers = new Map<string, PeerClock>()
  readonly #openedAt: number
  /** The wall clock's offset from the monotonic clock when it was last trusted. It follows small changes (drift). */
  #trusted: number
  /**
   * The machine's boot time by the wall clock, as of the last evaluation. Suspending the machine does not change it.
   */
  #startedAt: number | undefined
  /** True if peers confirmed the trusted offset. */
  #wasVerified = false
  #skew: ClockSkew | undefined
  #untrustedSince = 0
  /** Nothing is purged before this monotonic time. */
  #purgesFrom = Number.NEGATIVE_INFINITY
  #hasPeerReport = false
  #changed: () => void = () => {}

  constructor(options: TrustedClockOptions) {
    this.#options = { ...options, maxSkewMs: Math.max(options.maxSkewMs, MIN_SKEW_MS) }
    this.#openedAt = options.clock.monotonic()
    this.#trusted = options.clock.now() - this.#openedAt
    this.#startedAt = this.#machineStart()
  }

  /** Sets the listener that is called, on a later tick, after the state of the clock changes. */
  watch(changed: () => void): void {
    this.#changed = changed
  }

  /** Returns the wall-clock time, or the nearest plausible time if the wall clock is untrusted. */
  now(): number {
    const { clock, maxSkewMs } = this.#options
    const wall = clock.now()
    const monotonic = clock.monotonic()
    const offset = wall - monotonic
    if (this.#skew === undefined && Math.abs(offset - this.#trusted) <= maxSkewMs) {
      this.#trusted = offset
      return wall
    }
    const skew = this.#evaluate(offset, monotonic)
    return skew ? Math.round(monotonic + Math.min(Math.max(offset, skew.min), skew.max)) : wall
  }

  /** Returns the reading to send to peers. It is uncorrected, because the correction depends on their own clocks. */
  shown(): ShownClock {
    return { clock: this.wall(), isClockSure: this.isTrusted }
  }

  /** Returns the uncorrected wall-clock time. */
  wall(): number {
    return this.#options.clock.now()
  }

  monotonic(): number {
    return this.#options.clock.monotonic()
  }

  after(delayMs: number, callback: () => void): Timer {
    return this.#options.clock.after(delayMs, callback)
  }

  soon(callback: () => void): void {
    this.#options.clock.soon(callback)
  }

  endOfTurn(callback: () => void): void {
    this.#options.clock.endOfTurn(callback)
  }

  /**
   * Records the clock reading that a peer reported.
   * @param ageMs the maximum age of the reading. One that is too old, for example after a pause of this process, is
   * ignored
   */
  recordPeerClock(region: string, { clock: theirWall, isClockSure: isSure }: ShownClock, ageMs: number): void {
    const { clock, maxSkewMs } = this.#options
    if (ageMs > maxSkewMs) return
    const monotonic = clock.monotonic()
    const own = clock.now() - monotonic
    const earliest = theirWall - monotonic
    // The age is only an upper bound, so choose the possible offset that is nearest to ours.
    const offset = Math.min(Math.max(own, earliest), earliest + ageMs)
    this.#peers.set(region, { offset, isSure, at: monotonic })
    this.#evaluate(own, monotonic)
    if (!this.#hasPeerReport) this.#notify()
    this.#hasPeerReport = true
  }

  get isTrusted(): boolean {
    this.now()
    return this.#skew === undefined
  }

  /** How far the wall clock is ahead of the corrected time, in milliseconds. It is 0 if the clock is trusted. */
  get offByMs(): number {
    return this.isTrusted ? 0 : Math.round(this.wall() - this.now())
  }

  /** True once a peer has reported its clock, if there are no peers, or if none has reported within a minute. */
  get isKnown(): boolean {
    const { clock, peerCount } = this.#options
    return this.#hasPeerReport || peerCount() === 0 || clock.monotonic() - this.#openedAt >= FIRST_REPORT_MS
  }

  /**
   * True if peers have confirmed the time. Otherwise it may be days behind, as on a machine without a clock battery.
   */
  get isVerified(): boolean {
    this.now()
    return this.#wasVerified || this.#peers.size > 0
  }

  /** True if records that are due by this clock may be purged. */
  get mayPurge(): boolean {
    return this.isTrusted && this.isKnown && this.#options.clock.monotonic() >= this.#purgesFrom
  }

  #evaluate(offset: number, monotonic: number): ClockSkew | undefined {
    const { maxSkewMs, isPeer } = this.#options
    if (this.#hasSlept(offset)) {
      this.#trusted = offset
      // Their reports are from before the suspension.
      this.#peers.clear()
    }
    for (const [region, { at }] of this.#peers)
      if (!isPeer(region) || monotonic - at > PEER_MEMORY_MS) this.#peers.delete(region)
    // A peer that distrusts its own clock can confirm ours, but not contradict it.
    const isCounted = ({ offset: theirs, isSure }: PeerClock) => isSure || Math.abs(theirs - offset) <= maxSkewMs
    const peers = [...this.#peers.values()].filter(isCounted).map((peer) => peer.offset)
    const known = { offset, trusted: this.#trusted, wasVerified: this.#wasVerified, peers, maxSkewMs }
    const found = clockSkewOf(known)
    const isSettled = found !== undefined && this.#isSettled(offset, peers.length, monotonic)
    const skew = isSettled ? undefined : found
    const wasTrusted = this.#skew === undefined
    // Delay purges after an unconfirmed jump, because they cannot be undone if the clock was wrong.
    if (isSettled) this.#purgesFrom = (wasTrusted ? monotonic : this.#untrustedSince) + SETTLE_MS
    else if (skew === undefined && peers.length > 0) this.#purgesFrom = Number.NEGATIVE_INFINITY
    if (skew === undefined) {
      this.#trusted = offset
      this.#startedAt = this.#machineStart()
      this.#wasVerified = peers.length > 0 || (this.#wasVerified && !isSettled)
    } else if (wasTrusted) this.#untrustedSince = monotonic
    this.#skew = skew
    if (wasTrusted !== (skew === undefined)) this.#notify()
    return skew
  }

  /** Notifies the listener on a later tick, because the caller of `now` may be in the middle of an operation. */
  #notify(): void {
    this.#options.clock.soon(() => this.#changed())
  }

  #machineStart(): number | undefined {
    const { clock } = this.#options
    const uptime = clock.uptime?.()
    return uptime === undefined ? undefined : clock.now() - uptime
  }

  /** True if the machine was suspended: the wall clock advanced while the monotonic one did not. */
  #hasSlept(offset: number): boolean {
    const { maxSkewMs } = this.#options
    if (this.#startedAt === undefined || offset - this.#trusted <= maxSkewMs) return false
    const start = this.#machineStart()
    return start !== undefined && Math.abs(start - this.#startedAt) <= maxSkewMs
  }

  /**
   * Returns true if a jump can be accepted although no peer confirms it. Most forward jumps come from a suspended
   * machine, so they are accepted unless a peer has contradicted them. A region without peers accepts every jump,
   * because it cannot harm another region.
   */
  #isSettled(offset: number, peerReports: number, monotonic: number): boolean {
    if (peerReports > 0) return false
    if (this.#options.peerCount() === 0) return true
    return this.#skew === undefined ? offset > this.#trusted : monotonic - this.#untrustedSince >= SETTLE_MS
  }
}
