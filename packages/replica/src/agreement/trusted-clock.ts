/**
 * The clock that a replica uses for deadlines, so that a wrong system clock does not expire or purge live sessions.
 *
 * It watches the *offset* of the wall clock from the monotonic one, which stays constant unless the wall clock jumps.
 * After a jump, or if the peers disagree, it clamps the offset to a plausible range (see `clock-trust.ts`).
 */
import type { Clock, Timer } from '@sojourn/core/internal'
import { type OffsetRange, plausibleRangeOf } from './clock-trust.js'

/** The smallest skew that counts. The clocks are read one after the other, and the thread may pause in between. */
const MIN_SKEW_MS = 1_000
const PEER_REPORT_TTL_MS = 60_000
/** After this time without peers, a jump back is accepted. After any jump, nothing is purged for the same time. */
const JUMP_GRACE_MS = 600_000
/** A replica with peers waits this long for their clocks before it emits expiries or purges records. */
const FIRST_REPORT_WAIT_MS = 60_000

export interface ClockReport {
  /** The wall clock, milliseconds since the epoch. */
  readonly clock: number
  /** True if the region trusts it. */
  readonly isClockSure: boolean
}

interface PeerClock {
  readonly offset: number
  readonly isTrustedByPeer: boolean
  readonly receivedAt: number
}

export interface TrustedClockOptions {
  readonly clock: Clock
  readonly maxSkewMs: number
  readonly isPeer: (region: string) => boolean
  readonly peerCount: () => number
}

export class TrustedClock implements Clock {
  readonly #options: TrustedClockOptions
  readonly #peerClocks = new Map<string, PeerClock>()
  readonly #openedAt: number
  /** The wall clock's offset from the monotonic clock when it was last trusted. It follows small changes (drift). */
  #trustedOffset: number
  /** The machine's boot time by the wall clock, when that was last trusted. System sleep does not change it. */
  #bootTime: number | undefined
  /** True if peers confirmed the trusted offset. */
  #wasVerified = false
  /** The offset at which the time would be that of the store's previous run. The true one cannot be lower. */
  #lowestOffset = Number.NEGATIVE_INFINITY
  /** Set while the wall clock is untrusted: the range to which its offset is clamped. */
  #plausibleRange: OffsetRange | undefined
  #untrustedSince = 0
  /** Nothing is purged before this monotonic time. */
  #noPurgeBefore = Number.NEGATIVE_INFINITY
  #hasPeerReport = false
  #onChange: () => void = () => {}

  constructor(options: TrustedClockOptions) {
    this.#options = { ...options, maxSkewMs: Math.max(options.maxSkewMs, MIN_SKEW_MS) }
    this.#openedAt = options.clock.monotonic()
    this.#trustedOffset = options.clock.now() - this.#openedAt
    this.#bootTime = this.#readBootTime()
  }

  /**
   * Takes over the evidence of the store's previous run.
   * @param verifiedTime the previous owner's wall clock a moment ago, if peers had confirmed it
   * @param reachedTime a time that the previous run has reached
   */
  continueRun(verifiedTime: number | undefined, reachedTime: number): void {
    const openedAtWall = this.#trustedOffset + this.#openedAt
    this.#wasVerified = verifiedTime !== undefined && Math.abs(openedAtWall - verifiedTime) <= this.#options.maxSkewMs
    this.#lowestOffset = reachedTime - this.#openedAt
  }

  /** The wall clock, if peers have confirmed it. */
  get verifiedTime(): number | undefined {
    return this.isTrusted && this.#wasVerified ? this.wall() : undefined
  }

  /** Sets the listener that is called, on a later tick, after the state of the clock changes. */
  watch(onChange: () => void): void {
    this.#onChange = onChange
  }

  /** Returns the wall-clock time, or the nearest plausible time if the wall clock is untrusted. */
  now(): number {
    const { clock, maxSkewMs } = this.#options
    const wall = clock.now()
    const monotonic = clock.monotonic()
    const offset = wall - monotonic
    if (this.#plausibleRange === undefined && Math.abs(offset - this.#trustedOffset) <= maxSkewMs) {
      this.#trustedOffset = offset
      return wall
    }
    const clampRange = this.#updateTrust(offset, monotonic)
    return clampRange ? Math.round(monotonic + Math.min(Math.max(offset, clampRange.min), clampRange.max)) : wall
  }

  /** Returns the reading to send to peers. It is uncorrected, because the correction depends on their own clocks. */
  reportForPeers(): ClockReport {
    return { clock: this.wall(), isClockSure: this.isTrusted }
  }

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

  /** Records a peer's clock reading, which is at most `ageMs` old. An old one, as after a long pause, is ignored. */
  recordPeerClock(
    region: string,
    { clock: theirWall, isClockSure: isTrustedByPeer }: ClockReport,
    ageMs: number,
  ): void {
    const { clock, maxSkewMs } = this.#options
    if (ageMs > maxSkewMs) return
    const monotonic = clock.monotonic()
    const ownOffset = clock.now() - monotonic
    const minOffset = theirWall - monotonic
    // The age is only an upper bound, so choose the possible offset that is nearest to ours.
    const offset = Math.min(Math.max(ownOffset, minOffset), minOffset + ageMs)
    this.#peerClocks.set(region, { offset, isTrustedByPeer, receivedAt: monotonic })
    this.#updateTrust(ownOffset, monotonic)
    if (!this.#hasPeerReport) this.#notifyLater()
    this.#hasPeerReport = true
  }

  get isTrusted(): boolean {
    this.now()
    return this.#plausibleRange === undefined
  }

  /** True if the clock is untrusted only because a single peer disagrees, so that nobody knows which one is wrong. */
  get isDisputed(): boolean {
    return !this.isTrusted && this.#plausibleRange!.min === Number.NEGATIVE_INFINITY
  }

  /** How far the wall clock is ahead of the peers, or of its own time before a jump. It is 0 if the clock is trusted. */
  get offByMs(): number {
    if (this.isTrusted) return 0
    const believedOffset = this.#plausibleRange!.max - this.#options.maxSkewMs
    return Math.round(this.wall() - this.monotonic() - believedOffset)
  }

  /** True once a peer has reported its clock, if there are no peers, or if none has reported within a minute. */
  get isInitialCheckDone(): boolean {
    const { clock, peerCount } = this.#options
    return this.#hasPeerReport || peerCount() === 0 || clock.monotonic() - this.#openedAt >= FIRST_REPORT_WAIT_MS
  }

  /** True if peers have confirmed the time. Without a clock battery, a machine may start days behind. */
  get isVerified(): boolean {
    this.now()
    return this.#wasVerified || this.#peerClocks.size > 0
  }

  /** The current times of the peers whose clocks are too far ahead of ours for a link. */
  get timesAhead(): number[] {
    const now = this.now()
    const monotonic = this.monotonic()
    const times = [...this.#peerClocks.values()].map(({ offset }) => Math.ceil(monotonic + offset))
    return times.filter((time) => time > now + this.#options.maxSkewMs)
  }

  /** True if records that are due by this clock may be purged. A disputed clock shows the earlier of the two times. */
  get mayPurge(): boolean {
    const isNotAhead = this.isTrusted || this.isDisputed
    return isNotAhead && this.isInitialCheckDone && this.#options.clock.monotonic() >= this.#noPurgeBefore
  }

  /** Decides again whether the wall clock is trusted. If it is not, returns the range to clamp its offset to. */
  #updateTrust(offset: number, monotonic: number): OffsetRange | undefined {
    const { maxSkewMs, isPeer } = this.#options
    if (this.#wasSuspended(offset)) {
      this.#trustedOffset = offset
      // The peers' reports are from before the suspension.
      this.#peerClocks.clear()
    }
    for (const [region, { receivedAt }] of this.#peerClocks)
      if (!isPeer(region) || monotonic - receivedAt > PEER_REPORT_TTL_MS) this.#peerClocks.delete(region)
    // A peer that distrusts its own clock can confirm ours, but not contradict it.
    const isCounted = ({ offset: theirs, isTrustedByPeer }: PeerClock) =>
      isTrustedByPeer || Math.abs(theirs - offset) <= maxSkewMs
    const peerOffsets = [...this.#peerClocks.values()].filter(isCounted).map((peer) => peer.offset)
    // A peer whose clock is before our previous run is the wrong one. Following it would revive expired sessions.
    const isPossible = (each: number) => each + maxSkewMs >= this.#lowestOffset
    const wasVerified = this.#wasVerified || (isPossible(offset) && !peerOffsets.some(isPossible))
    const range = plausibleRangeOf({ offset, trustedOffset: this.#trustedOffset, wasVerified, peerOffsets, maxSkewMs })
    const isJumpAccepted = range !== undefined && this.#mayAcceptJump(offset, peerOffsets.length, monotonic)
    const clampRange = isJumpAccepted ? undefined : range
    const wasTrusted = this.#plausibleRange === undefined
    // Delay garbage collection after an unconfirmed jump, because it cannot be undone if the clock was wrong.
    if (isJumpAccepted) this.#noPurgeBefore = (wasTrusted ? monotonic : this.#untrustedSince) + JUMP_GRACE_MS
    else if (clampRange === undefined && peerOffsets.length > 0) this.#noPurgeBefore = Number.NEGATIVE_INFINITY
    if (clampRange === undefined) {
      this.#trustedOffset = offset
      this.#bootTime = this.#readBootTime()
      this.#wasVerified = peerOffsets.length > 0 || (this.#wasVerified && !isJumpAccepted)
    } else if (wasTrusted) this.#untrustedSince = monotonic
    this.#plausibleRange = clampRange
    if (wasTrusted !== (clampRange === undefined)) this.#notifyLater()
    return clampRange
  }

  /** Notifies the listener on a later tick, because the caller of `now` may be in the middle of an operation. */
  #notifyLater(): void {
    this.#options.clock.soon(() => this.#onChange())
  }

  #readBootTime(): number | undefined {
    const { clock } = this.#options
    const uptime = clock.uptime?.()
    return uptime === undefined ? undefined : clock.now() - uptime
  }

  /** True if the machine was suspended: the wall clock advanced while the monotonic one did not. */
  #wasSuspended(offset: number): boolean {
    const { maxSkewMs } = this.#options
    if (this.#bootTime === undefined || offset - this.#trustedOffset <= maxSkewMs) return false
    const bootTime = this.#readBootTime()
    return bootTime !== undefined && Math.abs(bootTime - this.#bootTime) <= maxSkewMs
  }

  /**
   * Returns true if a jump can be accepted although no peer confirms it. Most forward jumps come from a suspended
   * machine, so they are accepted unless a peer has contradicted them. A region without peers accepts every jump,
   * because it cannot harm another region.
   */
  #mayAcceptJump(offset: number, peerReportCount: number, monotonic: number): boolean {
    if (peerReportCount > 0) return false
    if (this.#options.peerCount() === 0) return true
    return this.#plausibleRange === undefined
      ? offset > this.#trustedOffset
      : monotonic - this.#untrustedSince >= JUMP_GRACE_MS
  }
}
