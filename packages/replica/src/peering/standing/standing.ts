/**
 * The *standing* of a shard with one peer, as a pure state machine (ADR 9). It says whether calls must ask that peer,
 * and whether anything may wait for it.
 *
 *                 linked            reached
 *     expected ───────────▶ behind ─────────▶ level
 *       │  ▲                 │  ▲               │
 *       │  └────── lost ─────┴──┼───────────────┘
 *       ▼ tick                  │ linked
 *     alone ────────────────────┘
 *
 * A refused connection is no event here. It never becomes a link, so its peer is absent like any other.
 *
 * A catch-up has *stalled* after `links.timeout` without progress. That time runs on across links. Otherwise, a peer
 * whose links open but carry nothing, as when a router drops large packets, would be waited for anew with each link.
 */

/** All times are on the monotonic clock. */
export type Standing =
  /** There is no link, but one may come until `until`. `stallsAt` is set if the last link ended in a catch-up. */
  | { readonly name: 'expected'; readonly until: number; readonly stallsAt?: number | undefined }
  /**
   * The shard lacks commits that the peer had when their link opened. A link is *mute* if it has opened during a stall,
   * until it carries commits. Heartbeats prove nothing: they pass until the first large frame has its turn.
   */
  | { readonly name: 'behind'; readonly stallsAt: number; readonly isMute: boolean }
  | { readonly name: 'level' | 'alone' }

export type StandingEvent =
  /** `progressed`: more of the peer's commits have arrived. */
  | { readonly name: 'linked' | 'progressed' | 'reached' | 'lost' | 'tick' }
  /** Our storage has refused commits of the linked peer, so the shard is behind, even if it was level. */
  | { readonly name: 'unstored' }
  /** The shard has not run for this time, which counts toward no wait. */
  | { readonly name: 'paused'; readonly ms: number }

const ALONE: Standing = { name: 'alone' }

const stallsAtOf = (standing: Standing): number | undefined => ('stallsAt' in standing ? standing.stallsAt : undefined)

const isStalled = (standing: Standing, now: number): boolean => (stallsAtOf(standing) ?? Infinity) <= now

/** Returns the time from which the peer counts as absent, unless something happens. */
export const absentFrom = (standing: Standing): number => {
  if (standing.name === 'alone') return -Infinity
  return Math.min(standing.name === 'expected' ? standing.until : Infinity, stallsAtOf(standing) ?? Infinity)
}

/** True if the peer can answer no question, and is not expected to soon. A stalled peer may still answer them. */
export const isOutOfReach = (standing: Standing, now: number): boolean =>
  standing.name === 'behind' ? standing.isMute : absentFrom(standing) <= now

/** Moves the times of a standing, for a pause or for another process's clock. */
export const shifted = (standing: Standing, ms: number): Standing => {
  if (standing.name === 'behind') return { ...standing, stallsAt: standing.stallsAt + ms }
  if (standing.name !== 'expected') return standing
  const { until, stallsAt } = standing
  return { ...standing, until: until + ms, stallsAt: stallsAt === undefined ? undefined : stallsAt + ms }
}

/** Returns the standing after an event. @param timeoutMs the option `links.timeout` */
export const nextStanding = (standing: Standing, event: StandingEvent, now: number, timeoutMs: number): Standing => {
  const deadline = now + timeoutMs
  switch (event.name) {
    case 'linked':
      return { name: 'behind', stallsAt: stallsAtOf(standing) ?? deadline, isMute: isStalled(standing, now) }
    case 'progressed':
      return standing.name === 'behind' ? { name: 'behind', stallsAt: deadline, isMute: false } : standing
    case 'reached':
      return standing.name === 'behind' ? { name: 'level' } : standing
    case 'unstored':
      return { name: 'behind', stallsAt: stallsAtOf(standing) ?? deadline, isMute: false }
    case 'lost':
      if (standing.name === 'expected' || standing.name === 'alone') return standing
      return { name: 'expected', until: deadline, stallsAt: stallsAtOf(standing) }
    case 'paused':
      return shifted(standing, event.ms)
    case 'tick':
      return standing.name === 'expected' && standing.until <= now ? ALONE : standing
  }
}
