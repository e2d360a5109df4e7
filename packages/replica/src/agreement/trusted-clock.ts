/**
 * The clock of a replica: the wall clock, corrected by the monotonic clock and the peers if it has jumped or is wrong.
 */
import type { Clock, Timer } from '@sojourn/core/internal'
import { type ClockSkew, clockSkewOf } from './clock-trust.js'

/** Clocks are read one after the other, and the thread may pause in between, so smaller differences do not count. */
const MIN_SKEW_MS = 1_000
/** The time for which a peer's clock is remembered. */
const PEER_MEMORY_MS = 60_000
/** After this time without peers, a jump back is accepted. After any jump, nothing is purged for the same time. */
const SETTLE_MS = 600_000
/** A replica with peers waits this long for their clocks before it emits expiries or purges records. */
const FIRST_NEWS_MS = 60_000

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
  /**
   * The offset of the wall clock from the monotonic one when it was last trusted. It follows small changes, which are
   * drift.
   */
  #trusted: number
  /** The machine's start time by the wall clock when it was last judged. Suspending the machine does not change it. */
  #startedAt: number | undefined
  /** True if peers confirmed it then. */
  #wasVerified = false
  #doubt: ClockSkew | undefined
  #doubtedAt = 0
  /** Nothing is purged before this monotonic time. */
  #purgesFrom = Number.NEGATIVE_INFINITY
  #hasHeard = false
  #changed: () => void = () => {}

  constructor(options: TrustedClockOptions) {
    this.#options = { ...options, maxSkewMs: Math.max(options.maxSkewMs, MIN_SKEW_MS) }
    this.#openedAt = options.clock.monotonic()
    this.#trusted = options.clock.now() - this.#openedAt
    this.#startedAt = this.#machineStart()
  }

  /** Sets a function that is called, on a later turn, after the clock's state has changed. */
  watch(changed: () => void): void {
    this.#changed = changed
  }

  /** The wall-clock time, or the nearest plausible time. */
  now(): number {
    const { clock, maxSkewMs } = this.#options
    const wall = clock.now()
    const monotonic = clock.monotonic()
    const offset = wall - monotonic
    if (this.#doubt === undefined && Math.abs(offset - this.#trusted) <= maxSkewMs) {
      this.#trusted = offset
      return wall
    }
    const doubt = this.#judge(offset, monotonic)
    return doubt ? Math.round(monotonic + Math.min(Math.max(offset, doubt.min), doubt.max)) : wall
  }

  /** Peers receive the machine's clock, not the corrected one, which depends on the peers' own clocks. */
  shown(): ShownClock {
    return { clock: this.wall(), isClockSure: this.isTrusted }
  }

  /** The machine's clock, for judging peers. */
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
   * Handles the reported clock of a peer.
   * @param ageMs the highest possible age of the report; one that waited too long, because this process was paused, is
   * ignored
   */
  heard(region: string, { clock: theirWall, isClockSure: isSure }: ShownClock, ageMs: number): void {
    const { clock, maxSkewMs } = this.#options
    if (ageMs > maxSkewMs) return
    const monotonic = clock.monotonic()
    const own = clock.now() - monotonic
    const earliest = theirWall - monotonic
    // Within the possible range, the offset nearest to ours.
    const offset = Math.min(Math.max(own, earliest), earliest + ageMs)
    this.#peers.set(region, { offset, isSure, at: monotonic })
    this.#judge(own, monotonic)
    if (!this.#hasHeard) this.#notify()
    this.#hasHeard = true
  }

  get isTrusted(): boolean {
    this.now()
    return this.#doubt === undefined
  }

  /**
   * How far the wall clock is ahead of the corrected time, milliseconds, negative if it is behind. 0 for a trusted
   * clock.
   */
  get offByMs(): number {
    return this.isTrusted ? 0 : Math.round(this.wall() - this.now())
  }

  /** True if a peer that could correct the clock was heard, if there are no peers, or if none was heard for long. */
  get isKnown(): boolean {
    const { clock, peerCount } = this.#options
    return this.#hasHeard || peerCount() === 0 || clock.monotonic() - this.#openedAt >= FIRST_NEWS_MS
  }

  /** True if peers have confirmed the time. Otherwise it may be days behind, as on a machine without a battery. */
  get isVerified(): boolean {
    this.now()
    return this.#wasVerified || this.#peers.size > 0
  }

  /** True if records that are due by this clock may be purged. */
  get mayPurge(): boolean {
    return this.isTrusted && this.isKnown && this.#options.clock.monotonic() >= this.#purgesFrom
  }

  #judge(offset: number, monotonic: number): ClockSkew | undefined {
    const { maxSkewMs, isPeer } = this.#options
    if (this.#hasSlept(offset)) {
      this.#trusted = offset
      // Their reports are from before the suspension.
      this.#peers.clear()
    }
    for (const [region, { at }] of this.#peers)
      if (!isPeer(region) || monotonic - at > PEER_MEMORY_MS) this.#peers.delete(region)
    // A peer that doubts its own clock can confirm another one, but not contradict it.
    const speaks = ({ offset: theirs, isSure }: PeerClock) => isSure || Math.abs(theirs - offset) <= maxSkewMs
    const peers = [...this.#peers.values()].filter(speaks).map((peer) => peer.offset)
    const known = { offset, trusted: this.#trusted, wasVerified: this.#wasVerified, peers, maxSkewMs }
    const found = clockSkewOf(known)
    const isSettled = found !== undefined && this.#isSettled(offset, peers.length, monotonic)
    const doubt = isSettled ? undefined : found
    const wasTrusted = this.#doubt === undefined
    // Purged records are lost if the clock was wrong after all.
    if (isSettled) this.#purgesFrom = (wasTrusted ? monotonic : this.#doubtedAt) + SETTLE_MS
    else if (doubt === undefined && peers.length > 0) this.#purgesFrom = Number.NEGATIVE_INFINITY
    if (doubt === undefined) {
      this.#trusted = offset
      this.#startedAt = this.#machineStart()
      this.#wasVerified = peers.length > 0 || (this.#wasVerified && !isSettled)
    } else if (wasTrusted) this.#doubtedAt = monotonic
    this.#doubt = doubt
    if (wasTrusted !== (doubt === undefined)) this.#notify()
    return doubt
  }

  /** On a later turn, because the caller of `now` may be in the middle of an operation. */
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
   * True if a jump can be accepted without peers. Most jumps forward come from a suspended machine, and are accepted
   * unless a peer has contradicted them. A region without peers accepts every jump, because it harms no other.
   */
  #isSettled(offset: number, speaking: number, monotonic: number): boolean {
    if (speaking > 0) return false
    if (this.#options.peerCount() === 0) return true
    return this.#doubt === undefined ? offset > this.#trusted : monotonic - this.#doubtedAt >= SETTLE_MS
  }
}
