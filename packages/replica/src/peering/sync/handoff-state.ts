/**
 * The facts that a shard's owner passes to the next one, so that a handover is not treated as a cold start (ADR 9).
 * Without them, each deploy would wait again for a dead peer, doubt a verified clock, and take a serving region out of
 * its load balancer.
 *
 * The owner leaves its *handoff state* in the store when it closes the shard. After a crash there is none, and the new
 * owner takes these facts from its region and its other shards.
 */

import type { RecordStore } from '@sojourn/store'
import type { ShardPast } from '@sojourn/wire'
import { firstPhase, nextPhase, type Phase } from './phase.js'
import { absentFrom, type SyncState } from './sync-state.js'

/** Raise it when the handoff state changes its form. Other versions then ignore it, as after a crash. */
const VERSION = 1
/**
 * A stop up to this long counts as time spent waiting for a peer. A longer one does not, because the region has missed
 * more logouts in it.
 */
const MAX_RESTART_MS = 60_000

/** @internal For how long a shard has waited for each peer without progress. */
export type WaitedTimes = readonly (readonly [peer: string, ms: number])[]

/** @internal */
export interface HandoffState {
  /** The wall clock when this state was saved, if peers had confirmed that clock. */
  readonly verifiedTime: number | undefined
  /** The same time, confirmed or not. A stored state may lack each of the optional fields. */
  readonly madeAt?: number | undefined
  readonly waitedMs?: WaitedTimes
  readonly phase: Phase
  readonly past: ShardPast
  /** The peers that have linked or refused since the region's start, and so may have sessions. */
  readonly seenRunning: readonly string[]
  /** True if all peers have refused the region at its start, and none has linked since. */
  readonly isRefusedByAll?: boolean
  /** True if the shard has writes that no peer has confirmed (`start-refusals.ts`). */
  readonly isAhead?: boolean
  /** The peers with which the shard has been in sync since the start. */
  readonly inSyncWith: readonly string[]
  /** The sync states once the links have closed. Their times count from the handoff. */
  readonly syncStates: readonly (readonly [peer: string, state: SyncState])[]
}

/** @internal The knowledge of a region's process when it opens a shard. */
export interface ShardStart {
  /** The phase of the region. */
  readonly phase: Phase['name']
  readonly past: ShardPast
  /** For how long this process was away, while it is returning from an outage or a suspension. */
  readonly awayMs?: number | undefined
  /** True if this process has seen the shard run. Otherwise, the region may have been off for any time. */
  readonly isHandover: boolean
  /** The handoff states of the other shards in this process. */
  readonly siblings: readonly HandoffState[]
}

/**
 * A dummy vector for a store that has finished its initial sync without receiving any commit. A filled store is
 * recognized by its progress on a peer's feed, so without this, it would look new after a crash.
 */
export const FILLED_WITH_NOTHING = [{ feed: '0'.repeat(32), through: 0 }]

const COLD_START: ShardStart = { phase: 'starting', past: 'empty', isHandover: false, siblings: [] }

/** The stored JSON has other names for two fields. They are fixed, because other versions read it. */
export const encodeHandoffState = ({ inSyncWith, syncStates, ...rest }: HandoffState): string =>
  JSON.stringify([VERSION, { ...rest, levelWith: inSyncWith, standings: syncStates }])

export const decodeHandoffState = (text: string | undefined): HandoffState | undefined => {
  const [version, stored] = text === undefined ? [] : JSON.parse(text)
  if (version !== VERSION) return undefined
  const { levelWith, standings, ...rest } = stored
  return { ...rest, inSyncWith: levelWith, syncStates: standings }
}

/** Returns the facts with which a shard begins. A peer without a sync state in them is expected, as at any start. */
export const initialHandoffState = (
  store: RecordStore,
  peers: readonly string[],
  now: number,
  hasUnsentLogouts: () => boolean,
  start = COLD_START,
): HandoffState => {
  const { phase, past, isHandover, siblings } = start
  const stored = decodeHandoffState(store.handoffState)
  const closedMs = Math.max(0, now - (stored?.madeAt ?? now))
  const predatesReturn = start.awayMs !== undefined && closedMs > start.awayMs / 2
  const left = isHandover && phase !== 'restored' && !predatesReturn ? stored : undefined
  if (left) {
    const inSyncWith = left.inSyncWith.filter((peer) => peers.includes(peer))
    return { ...left, inSyncWith, phase: phaseWithPeers(left, peers) }
  }
  const wasFilled = store.recovered.progress.vector.length > 0 || store.index.size > 0
  const isAbsentIn = (peer: string, { syncStates }: HandoffState) =>
    syncStates.some(([name, state]) => name === peer && absentFrom(state) <= 0)
  const hasSessions = (wasFilled || past === 'filled') && !store.recovered.rowLoss
  // After a crash, a process without other shards cannot know which peers its serving region has met. It assumes all,
  // because otherwise a takeover during a partition would send the region's clients away.
  const assumesPeers = phase === 'serving' && siblings.length === 0 && hasSessions
  return {
    verifiedTime: siblings.find(({ verifiedTime }) => verifiedTime !== undefined)?.verifiedTime,
    waitedMs: unfinishedWaitsIn(stored).map(([peer, ms]) => [peer, closedMs > MAX_RESTART_MS ? ms : ms + closedMs]),
    phase: firstPhase(phase, peers),
    // A half-filled store has records and progress, which prove nothing.
    past: phase === 'filling' ? 'empty' : wasFilled ? 'filled' : past,
    seenRunning: assumesPeers ? peers : siblings.flatMap(({ seenRunning }) => seenRunning),
    isRefusedByAll: siblings.some(({ isRefusedByAll }) => isRefusedByAll),
    // After a crash, the latest writes always seem unconfirmed, because only checkpoints store the confirmations.
    // So only logouts count then.
    isAhead: stored?.isAhead || hasUnsentLogouts(),
    inSyncWith: [],
    syncStates: siblings[0]?.syncStates.filter(([peer]) => siblings.every((each) => isAbsentIn(peer, each))) ?? [],
  }
}

/**
 * Returns how long the previous run has waited for each peer that never linked. This run continues those waits.
 * Otherwise, a region that keeps restarting would never finish them.
 */
const unfinishedWaitsIn = (previous: HandoffState | undefined): WaitedTimes => {
  if (previous?.phase.name !== 'starting' || previous.madeAt === undefined) return []
  const { awaited, owed } = previous.phase
  return previous.waitedMs!.filter(([peer]) => awaited.includes(peer) && !owed.includes(peer))
}

/** Returns the phase of a handoff state for this owner's peers. A deploy may have changed them. */
const phaseWithPeers = ({ phase, syncStates }: HandoffState, peers: readonly string[]): Phase => {
  const previous = syncStates.map(([peer]) => peer)
  const added = peers.filter((peer) => !previous.includes(peer)).map((peer) => ({ name: 'added', peer }) as const)
  const removed = previous
    .filter((peer) => !peers.includes(peer))
    .map((peer) => ({ name: 'removed', peer, wasLast: peers.length === 0 }) as const)
  return [...added, ...removed].reduce(nextPhase, phase)
}
