/**
 * The *sync state* of a shard with one peer, as a pure state machine. It says whether calls must ask that
 * peer, and whether anything may wait for it.
 *
 *                 linked            reached
 *     expected ───────────▶ behind ─────────▶ level
 *       │  ▲                 │  ▲               │
 *       │  └────── lost ─────┴──┼───────────────┘
 *       ▼ tick                  │ linked
 *     alone ────────────────────┘
 *
 * `behind` means lagging, and `level` means in sync. These names are stored, and the status shows them.
 *
 * A refused connection is no event here. It never becomes a link, so its peer is absent like any other.
 *
 * A catch-up has *stalled* after `links.timeout` without progress. That time runs on across links. Otherwise, a peer
 * whose links open but carry nothing, as when a router drops large packets, would be waited for anew with each link.
 */

/** All times are on the monotonic clock. */
export type SyncState =
  /** There is no link, but one may come until `until`. `stallsAt` is set if the last link ended in a catch-up. */
  | { readonly name: 'expected'; readonly until: number; readonly stallsAt?: number | undefined }
  /**
   * The shard lacks commits that the peer had when their link opened. A link that has opened during a stall is *mute*
   * until it carries commits. Heartbeats do not count, because they also pass on a link that drops large frames.
   */
  | { readonly name: 'behind'; readonly stallsAt: number; readonly isMute: boolean }
  | { readonly name: 'level' | 'alone' }

export type SyncEvent =
  /** `progressed`: more of the peer's commits have arrived. */
  | { readonly name: 'linked' | 'progressed' | 'reached' | 'lost' | 'tick' }
  /** Our storage has refused commits of the linked peer, so the shard is lagging, even if it was in sync. */
  | { readonly name: 'unstored' }
  /** The shard has not run for this time, which counts toward no wait. */
  | { readonly name: 'paused'; readonly ms: number }

const ALONE: SyncState = { name: 'alone' }

const stallsAtOf = (state: SyncState): number | undefined => ('stallsAt' in state ? state.stallsAt : undefined)

const isStalled = (state: SyncState, now: number): boolean => (stallsAtOf(state) ?? Infinity) <= now

/** Returns the time from which the peer counts as absent, unless something happens. */
export const absentFrom = (state: SyncState): number => {
  if (state.name === 'alone') return -Infinity
  return Math.min(state.name === 'expected' ? state.until : Infinity, stallsAtOf(state) ?? Infinity)
}

/** True if the peer can answer no question, and is not expected to soon. A stalled peer may still answer them. */
export const isOutOfReach = (state: SyncState, now: number): boolean =>
  state.name === 'behind' ? state.isMute : absentFrom(state) <= now

/** Moves the times of a sync state, for a pause or for another process's clock. */
export const shifted = (state: SyncState, ms: number): SyncState => {
  if (state.name === 'behind') return { ...state, stallsAt: state.stallsAt + ms }
  if (state.name !== 'expected') return state
  const { until, stallsAt } = state
  return { ...state, until: until + ms, stallsAt: stallsAt === undefined ? undefined : stallsAt + ms }
}

/** Returns the sync state after an event. @param timeoutMs the option `links.timeout` */
export const nextSyncState = (state: SyncState, event: SyncEvent, now: number, timeoutMs: number): SyncState => {
  const deadline = now + timeoutMs
  switch (event.name) {
    case 'linked':
      return { name: 'behind', stallsAt: stallsAtOf(state) ?? deadline, isMute: isStalled(state, now) }
    case 'progressed':
      return state.name === 'behind' ? { name: 'behind', stallsAt: deadline, isMute: false } : state
    case 'reached':
      return state.name === 'behind' ? { name: 'level' } : state
    case 'unstored':
      return { name: 'behind', stallsAt: stallsAtOf(state) ?? deadline, isMute: false }
    case 'lost':
      if (state.name === 'expected' || state.name === 'alone') return state
      return { name: 'expected', until: deadline, stallsAt: stallsAtOf(state) }
    case 'paused':
      return shifted(state, event.ms)
    case 'tick':
      return state.name === 'expected' && state.until <= now ? ALONE : state
  }
}
