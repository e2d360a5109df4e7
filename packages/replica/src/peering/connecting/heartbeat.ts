/**
 * The timing side of a link's heartbeats: it detects a silent peer, and measures the round-trip time and the skew
 * between the two clocks. As in NTP, each heartbeat carries its send time (`sentAt`), echoes that of the last one
 * received (`echo`), and says how long ago that arrived (`echoAge`). All three are monotonic microseconds.
 */
import { quoted, SojournError } from '@sojourn/core/internal'
import type { Heartbeat } from '@sojourn/wire'
import type { ClockReport } from '../../agreement/trusted-clock.js'
import type { ReplicaContext } from '../../context.js'

/** Clocks are reported in whole milliseconds. */
const SKEW_STEP_MS = 1
/** An older reading of a clock gives only a lower bound of the skew. */
const MAX_EXACT_AGE_MS = 1_000

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`

export class LinkHeartbeat {
  readonly #context: ReplicaContext
  readonly #region: string
  readonly #openedAt: number
  readonly #helloSentAt: number
  #lastFrameAt: number
  #lastCheckAt: number
  /** The peer's last heartbeat, which our next one echoes. */
  #lastPeerHeartbeat: { readonly sentAt: number; readonly at: number } | undefined
  /** The send time of our latest heartbeat that the peer has echoed. */
  #echoedAt = Number.NEGATIVE_INFINITY
  #rttMs: number | undefined
  /**
   * The best estimate of the skew, and the age of the clock reading behind it. Its error is at most half of that age.
   */
  #skew = { ms: 0, ageMs: Number.POSITIVE_INFINITY }

  /** @param helloAgeMs the maximum age of the peer's first message, which a pause of this process may have delayed */
  constructor(context: ReplicaContext, region: string, helloAgeMs: number) {
    this.#context = context
    this.#region = region
    this.#openedAt = context.clock.monotonic()
    this.#lastFrameAt = this.#openedAt
    this.#lastCheckAt = this.#openedAt
    this.#helloSentAt = this.#openedAt - helloAgeMs
  }

  /** The round-trip time in milliseconds; undefined before the first answer. */
  get rttMs(): number | undefined {
    return this.#rttMs
  }

  /** How far the peer's clock is ahead of ours, milliseconds. */
  get skewMs(): number {
    return this.#skew.ms
  }

  /** The time since the link opened. */
  get ageMs(): number {
    return this.#context.clock.monotonic() - this.#openedAt
  }

  /** The time since the peer's last frame. */
  get silentMs(): number {
    return this.#context.clock.monotonic() - this.#lastFrameAt
  }

  frameReceived(): void {
    this.#lastFrameAt = this.#context.clock.monotonic()
  }

  /** Returns true if the peer has been silent for too long. Call it once per heartbeat interval. */
  isSilent(): boolean {
    const { heartbeatMs, linkTimeoutMs } = this.#context.settings
    const now = this.#context.clock.monotonic()
    // If this timer fired late, the process was paused or busy, and the peer's frames may still be unread.
    const wasLate = now - this.#lastCheckAt > heartbeatMs + linkTimeoutMs / 2
    this.#lastCheckAt = now
    return now - this.#lastFrameAt > linkTimeoutMs && !wasLate
  }

  /** Returns the timing fields for our next heartbeat. */
  timingFields(): Pick<Heartbeat, 'sentAt' | 'echo' | 'echoAge' | 'clock' | 'isClockSure'> {
    const { clock } = this.#context
    const now = clock.monotonic()
    return {
      sentAt: Math.round(now * 1_000),
      echo: this.#lastPeerHeartbeat?.sentAt ?? 0,
      echoAge: this.#lastPeerHeartbeat ? Math.round((now - this.#lastPeerHeartbeat.at) * 1_000) : 0,
      ...clock.reportForPeers(),
    }
  }

  /**
   * Handles the timing fields of the peer's heartbeat.
   * @throws LINK_SKEW
   */
  received({ sentAt, echo, echoAge, ...clockReport }: Heartbeat): void {
    const now = this.#context.clock.monotonic()
    // The peer wrote this heartbeat after it received the one that it echoes, which bounds its age.
    const ageMs = echo > 0 ? Math.max(0, now - (echo + echoAge) / 1_000) : now - this.#helloSentAt
    if (echo > 0) this.#rttMs = ageMs
    // The echo is not validated: a forged one would only keep the forger's own link open.
    this.#echoedAt = Math.max(this.#echoedAt, echo / 1_000)
    this.#lastPeerHeartbeat = { sentAt, at: now }
    this.checkSkew(clockReport, ageMs)
  }

  /** Returns true if the peer has echoed a heartbeat that was sent at or after `time` (monotonic). */
  answeredSince(time: number): boolean {
    return this.#echoedAt >= time
  }

  /**
   * Passes the peer's clock reading, which is at most `ageMs` old, to the trusted clock, and checks the skew.
   * @throws LINK_SKEW if the skew exceeds the limit whatever the true age of the reading
   */
  checkSkew(peerReport: ClockReport, ageMs: number): void {
    const { clock } = this.#context
    const { maxClockSkewMs } = this.#context.settings
    clock.recordPeerClock(this.#region, peerReport, ageMs)
    const aheadMs = peerReport.clock - clock.wall()
    // The true skew is between `aheadMs` and `aheadMs + ageMs`. A reading that has waited in one direction of a full
    // link says less than an earlier, quicker one, so it counts only if it contradicts that.
    const isContradicted = this.#skew.ms < aheadMs - SKEW_STEP_MS || this.#skew.ms > aheadMs + ageMs + SKEW_STEP_MS
    if (ageMs <= this.#skew.ageMs || isContradicted) this.#skew = { ms: aheadMs + ageMs / 2, ageMs }
    if (aheadMs > maxClockSkewMs || aheadMs + ageMs < -maxClockSkewMs)
      throw new SojournError('LINK_SKEW', this.#describeSkew(aheadMs, ageMs))
  }

  /** Names both regions, because both show the text, and either clock may be the wrong one. */
  #describeSkew(aheadMs: number, ageMs: number): string {
    const { region, maxClockSkewMs } = this.#context.settings
    const isAhead = aheadMs > 0
    const leastMs = isAhead ? aheadMs : -aheadMs - ageMs
    const amount = ageMs > MAX_EXACT_AGE_MS ? `at least ${seconds(leastMs)}` : seconds(leastMs + ageMs / 2)
    const skew = `the clock of ${quoted(this.#region)} is ${amount} ${isAhead ? 'ahead of' : 'behind'} ${quoted(region)}`
    return `${skew}, and maxClockSkew is ${maxClockSkewMs / 1_000} s. Run NTP in both regions`
  }
}
