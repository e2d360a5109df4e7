/**
 * The parts of a record that decide how long a session lives, and how each part merges: the idle deadline
 * (`IdleDeadline`), the absolute lifetime (`LifetimeLimit`), and the end (`End`). Each has a `retainUntil`, the time
 * until which the record must be kept so that a stale replica in another region cannot revive the session. Points in
 * time are milliseconds since the epoch.
 *
 * Every write renews the idle deadline, because people expect a session that is written all day to be live in the
 * evening. A read does not, or every read could be a write.
 *
 * The parts merge by their timestamps (clocks.ts).
 */

import type { ActorId } from '../document/automerge/op.js'
import { compareTimestamps, MAX_TIMESTAMP_COUNT, nextTimestamp, type Timestamp } from './clocks.js'

/** The idle timeout and its deadline. Each use renews it; in a merge, the later timestamp wins. */
export interface IdleDeadline {
  /** The time of the last use. Its count encodes when the idle timeout was chosen: see {@link timeoutChosenAt}. */
  readonly timestamp: Timestamp
  /** The time from a use to the deadline, in milliseconds. */
  readonly idleTimeoutMs: number
  /** The session is expired from this millisecond on, unless it is renewed. */
  readonly deadline: number
  /**
   * The latest of this deadline and all earlier ones. If the idle timeout was shortened, a region that has not received
   * that yet shows the session until then, so the record must be kept. In a merge, the larger value wins.
   */
  readonly retainUntil: number
}

/** The absolute lifetime, set at creation and at each login. If two regions created the id, the stricter one wins. */
export interface LifetimeLimit {
  /** In a merge, the smaller value wins. */
  readonly createdAt: number
  /** Only a login extends it. In a merge, that of the later login wins, otherwise the smaller one. */
  readonly deadline: number
  /**
   * The time after which no region can have a live replica, including those that an unknown login has extended. A
   * tombstone is kept until then. In a merge, the larger value wins.
   */
  readonly retainUntil: number
}

export const END_REASONS = ['logout', 'revoked', 'rotated', 'displaced', 'reused'] as const
export type EndReason = (typeof END_REASONS)[number]

/** The reason and time of a session's end. In a merge, the earlier timestamp gives the reason. */
export interface End {
  readonly reason: EndReason
  readonly timestamp: Timestamp
  /** See {@link LifetimeLimit.retainUntil}. In a merge, the larger value wins. */
  readonly retainUntil: number
}

/** The default touch granularity, as a fraction of the idle timeout. */
const TOUCH_GRANULARITY = 1 / 20

/** One day. Timestamps further ahead of a region's clock are refused, because they would override every renewal. */
const MAX_TIMESTAMP_AHEAD_MS = 86_400_000

/**
 * The longest remaining life of a session that is unknown here, milliseconds: it may have been created just now in
 * another region, and a login may extend it once.
 */
export const longestLifeMs = (maxLifetimeMs: number): number => 2 * maxLifetimeMs

/**
 * Returns the hybrid-clock time of a new change: no earlier than the changes that its author has seen, unless those
 * came from a wrong clock.
 */
export const changeTime = (latest: number, now: number): number =>
  Math.floor(latest > now + MAX_TIMESTAMP_AHEAD_MS ? now : Math.max(now, latest))

/** True if the timestamp is so far in the future that it must come from a wrong clock. */
export const isFarAhead = ({ timestamp }: { readonly timestamp: Timestamp }, now: number): boolean =>
  timestamp.time > now + MAX_TIMESTAMP_AHEAD_MS

export const newIdleDeadline = (idleTimeoutMs: number, now: number, actor: ActorId): IdleDeadline => ({
  timestamp: nextTimestamp(undefined, now, actor),
  idleTimeoutMs,
  deadline: now + idleTimeoutMs,
  retainUntil: now + idleTimeoutMs,
})

export interface Renewal {
  /** A new idle timeout in milliseconds. Default: the current one. */
  readonly idleTimeoutMs?: number | undefined
  /**
   * The touch granularity in milliseconds: smaller renewals are not written. Limited by the idle timeout. 0: exact.
   * Default: {@link TOUCH_GRANULARITY} of the idle timeout.
   */
  readonly granularityMs?: number | undefined
  /** False until other regions confirm the clock: it may be behind, so it must not shorten a deadline. Default true. */
  readonly isClockVerified?: boolean | undefined
}

/** Returns the time of a use. If the clock may be behind, it is no earlier than the last recorded use. */
export const timeOfUse = (idle: IdleDeadline, now: number, { isClockVerified = true }: Renewal): number =>
  isClockVerified ? now : Math.max(now, idle.timestamp.time)

/** About 12 days. An idle timeout that was chosen earlier counts as this old. */
const MAX_CHOICE_AGE_MS = /* @__PURE__ */ (() => MAX_TIMESTAMP_COUNT / 2)()

/**
 * Returns when the idle timeout got its value, for {@link restoreIdleTimeout}. The record has no field for this time,
 * so it is encoded in the timestamp's `count`, which may be anything for the first timestamp of a millisecond:
 * - A high count is `MAX_TIMESTAMP_COUNT` minus the age of the choice. A renewal that keeps the timeout writes this.
 * - A low count means that the timeout was chosen at the timestamp's time.
 */
const timeoutChosenAt = ({ timestamp: { time, count } }: IdleDeadline): number =>
  count < MAX_CHOICE_AGE_MS ? time + Math.min(count, 1) : time - (MAX_TIMESTAMP_COUNT - count)

/** Returns the timestamp of a later use that keeps the idle timeout of `idle`. */
const timestampKeepingTimeout = (idle: IdleDeadline, time: number, actor: ActorId): Timestamp => ({
  time,
  count: MAX_TIMESTAMP_COUNT - Math.min(time - timeoutChosenAt(idle), MAX_CHOICE_AGE_MS),
  actor,
})

/**
 * Renews the idle deadline at `now`. Returns the same object if it already lasts long enough. A new deadline is
 * extended by the granularity, so that a session lives for its whole idle timeout even if later renewals are skipped.
 *
 * A deadline from a wrong clock, which other regions refuse, is replaced by a valid one, unless this region's clock may
 * be the wrong one.
 */
export const renewIdleDeadline = (
  idle: IdleDeadline,
  now: number,
  actor: ActorId,
  renewal: Renewal = {},
): IdleDeadline => {
  const { idleTimeoutMs = idle.idleTimeoutMs, granularityMs = Math.floor(idleTimeoutMs * TOUCH_GRANULARITY) } = renewal
  const usedAt = timeOfUse(idle, now, renewal)
  if (isFarAhead(idle, usedAt)) return newIdleDeadline(idleTimeoutMs, now, actor)
  if (idleTimeoutMs === idle.idleTimeoutMs && idle.deadline >= usedAt + idleTimeoutMs) return idle
  const deadline = usedAt + idleTimeoutMs + Math.min(granularityMs, idleTimeoutMs)
  const keepsTimeout = idleTimeoutMs === idle.idleTimeoutMs && now > idle.timestamp.time
  return {
    timestamp: keepsTimeout ? timestampKeepingTimeout(idle, now, actor) : nextTimestamp(idle.timestamp, now, actor),
    idleTimeoutMs,
    deadline,
    retainUntil: Math.max(idle.retainUntil, deadline),
  }
}

/** Returns `a` itself if `b` adds nothing. */
export const joinIdleDeadlines = (a: IdleDeadline, b: IdleDeadline): IdleDeadline => {
  const later = compareTimestamps(a.timestamp, b.timestamp) >= 0 ? a : b
  const retainUntil = Math.max(a.retainUntil, b.retainUntil)
  if (later.retainUntil === retainUntil) return later
  const { timestamp, idleTimeoutMs, deadline } = later
  return { timestamp, idleTimeoutMs, deadline, retainUntil }
}

/**
 * Repairs a lost change of the idle timeout. If one region changes the timeout while another renews with the old one,
 * the later renewal wins the merge and undoes the change. This returns a renewal that restores it, or undefined if none
 * is needed. It is a separate write, so that the merge rule stays the same in every version.
 */
export const restoreIdleTimeout = (
  before: IdleDeadline,
  merged: IdleDeadline,
  actor: ActorId,
): IdleDeadline | undefined => {
  const { idleTimeoutMs } = before
  if (timeoutChosenAt(before) <= timeoutChosenAt(merged)) return undefined
  const { time } = merged.timestamp
  // An equal timeout gets back only the time of its choice, or an earlier choice in a third region would win.
  const renewed = idleTimeoutMs === merged.idleTimeoutMs ? merged.deadline : time + idleTimeoutMs
  // Never later than both deadlines, because that could revive the session.
  const deadline = Math.max(before.deadline, Math.min(merged.deadline, renewed))
  return {
    timestamp: timestampKeepingTimeout(before, time + 1, actor),
    idleTimeoutMs,
    deadline,
    retainUntil: merged.retainUntil,
  }
}

export const joinEnds = (a: End, b: End): End => {
  const { reason, timestamp } = compareTimestamps(a.timestamp, b.timestamp) <= 0 ? a : b
  return { reason, timestamp, retainUntil: Math.max(a.retainUntil, b.retainUntil) }
}

/** 400 days, after which browsers drop any cookie. */
export const LONG_LIFETIME_MS = 34_560_000_000

// Decides how long a session lasts. A timeout that the app has set in its region applies as it is. The defaults give way
// to a session that asks for more, so a region's {@link Lifetimes} say which of the two it has.

/** The defaults for new sessions. */
export interface Lifetimes {
  /** `session.atomic`: JSON pointers of objects that are written as a whole. Default: none. */
  readonly atomic?: readonly string[]
  /** `session.idleTimeout`, in milliseconds. */
  readonly idleTimeoutMs: number
  /** `session.maxLifetime`, in milliseconds, which only a login extends. */
  readonly maxLifetimeMs: number
  /** Set unless the app has set `session.idleTimeout`. */
  readonly hasDefaultIdleTimeout?: true
  /** Set unless the app has set `session.maxLifetime`. A session that may be idle for over a day then lasts 400 days. */
  readonly hasDefaultLifetime?: true
}

/** The time for which connect-redis and connect-pg-simple keep a session whose cookie has no lifetime. */
const ONE_DAY_MS = 86_400_000

interface Timeouts<T> {
  readonly idleTimeout?: T
  readonly maxLifetime?: T
}

/**
 * @param session the option `session`, with its defaults
 * @param given that option as the app gave it
 */
export const lifetimesOf = (
  { idleTimeout, maxLifetime, atomic }: Required<Timeouts<number>> & { readonly atomic: readonly string[] },
  given: Timeouts<unknown> = {},
): Lifetimes => ({
  idleTimeoutMs: idleTimeout,
  maxLifetimeMs: maxLifetime,
  ...(given.idleTimeout === undefined && { hasDefaultIdleTimeout: true }),
  ...(given.maxLifetime === undefined && { hasDefaultLifetime: true }),
  ...(atomic.length > 0 && { atomic }),
})

/** Returns the longest lifetime that any session of the region can have, in milliseconds. */
export const longestLifetimeMs = ({ maxLifetimeMs, hasDefaultLifetime }: Lifetimes): number =>
  hasDefaultLifetime ? LONG_LIFETIME_MS : maxLifetimeMs

/**
 * Returns the lifetime of a new session with this idle timeout. An app that lets a session be idle for over a day wants
 * its users to stay logged in, so that session gets the long one.
 */
export const lifetimeMsFor = (lifetimes: Lifetimes, idleTimeoutMs = 0): number =>
  idleTimeoutMs > ONE_DAY_MS ? longestLifetimeMs(lifetimes) : lifetimes.maxLifetimeMs

/**
 * True if a session may not last for this idle timeout, unless it is prolonged. The stored timeout cannot tell: a
 * concurrent login, or a region that prolongs nothing, can leave a long one with the usual lifetime. Callers see only
 * the earlier of a session's two deadlines, so this holds at each renewal that is due, unless that deadline is beyond
 * the usual lifetime.
 */
export const needsLongerLife = (
  lifetimes: Lifetimes,
  { expiresAt, lastUsedAt }: { readonly expiresAt: number; readonly lastUsedAt: number },
  idleTimeoutMs: number,
  now: number,
): boolean => {
  const { maxLifetimeMs } = lifetimes
  const remainingMs = expiresAt - Math.max(now, lastUsedAt)
  const mayBeCut = remainingMs < idleTimeoutMs && remainingMs <= maxLifetimeMs
  return mayBeCut && lifetimeMsFor(lifetimes, idleTimeoutMs) > maxLifetimeMs
}

/** Returns the idle timeout of a session of express-session or its like, if its cookie has no lifetime. */
export const storeIdleTimeoutMs = ({ idleTimeoutMs, maxLifetimeMs, hasDefaultIdleTimeout }: Lifetimes): number =>
  hasDefaultIdleTimeout ? Math.min(ONE_DAY_MS, maxLifetimeMs) : idleTimeoutMs
