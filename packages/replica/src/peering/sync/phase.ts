/**
 * The *phase* of a shard, as a pure state machine (ADR 9). It is the only place that decides whether a shard should get
 * users. `health()`, a server's listeners and `isCaughtUp()` all read it.
 *
 *     restored ──────────────────────────┐   every peer has reported its logouts
 *     filling ──▶ starting ──▶ serving ◀─┘
 *        ▲           │            │
 *        └───────────┴────────────┘          it has never been filled, and a peer announces more
 *
 * A shard is *filled* if it has started with sessions, or has had those of a peer. No peer then takes it out of
 * `serving`, and none keeps it in `starting` for long without progress. Only its own absence makes it start again.
 */
import type { ShardPast } from '@sojourn/wire'

/** Each list has the names of peers. */
export type Phase =
  /** The store comes from a backup. It waits for all `owed` peers, because any may be the only one to know a logout. */
  | { readonly name: 'restored'; readonly owed: readonly string[] }
  /** The shard waits for the sessions of one of its `sources`, without a time limit. It then goes on with `next`. */
  | { readonly name: 'filling'; readonly sources: readonly string[]; readonly next: RunningPhase }
  | RunningPhase

interface RunningPhase {
  /** `starting` exactly while a peer is awaited. */
  readonly name: 'starting' | 'serving'
  /** The peers that have been neither in sync nor absent since the start. */
  readonly awaited: readonly string[]
  /** The peers that have linked during the start, and have not been in sync. They count only for `isCaughtUp`. */
  readonly owed: readonly string[]
}

export type PhaseEvent =
  /**
   * `announced`: the peer has more commits than a shard that has never been filled. `reached`: the shard has all that
   * the peer had when they linked. `absent`: the wait for the peer is over. `away`: the shard is missing the peer's
   * commits, because of an outage or a suspension.
   */
  | { readonly name: 'added' | 'linked' | 'announced' | 'reached' | 'absent' | 'away'; readonly peer: string }
  | { readonly name: 'removed'; readonly peer: string; readonly wasLast: boolean }
  /** The other shards show that the region had been filled, although this one has never had a session. */
  | { readonly name: 'filled' }

const running = (awaited: readonly string[], owed: readonly string[]): RunningPhase => ({
  name: awaited.length > 0 ? 'starting' : 'serving',
  awaited,
  owed,
})

const SERVING = running([], [])

const without = (peers: readonly string[], peer: string) => peers.filter((other) => other !== peer)
const including = (peers: readonly string[], peer: string) => [...without(peers, peer), peer]

/** Returns the phase of a shard that has no predecessor, in a region that is in the phase `name`. */
export const firstPhase = (name: Phase['name'], peers: readonly string[]): Phase => {
  if (name === 'restored') return { name, owed: peers }
  if (name === 'serving' || peers.length === 0) return SERVING
  return name === 'filling' ? { name, sources: peers, next: running(peers, []) } : running(peers, [])
}

/** Returns the phase after an event. */
export const nextPhase = (phase: Phase, event: PhaseEvent): Phase => {
  if (event.name === 'filled') return phase.name === 'filling' ? phase.next : phase
  if (phase.name === 'restored') return nextOfRestored(phase.owed, event)
  const { name, peer } = event
  const next = nextOfRunning(phase.name === 'filling' ? phase.next : phase, event)
  const sources = phase.name === 'filling' ? phase.sources : []
  if (name === 'announced') return { name: 'filling', sources: including(sources, peer), next }
  const remaining = name === 'removed' ? without(sources, peer) : sources
  const isFilled = name === 'reached' && sources.includes(peer)
  return isFilled || remaining.length === 0 ? next : { name: 'filling', sources: remaining, next }
}

type PeerEvent = Extract<PhaseEvent, { readonly peer: string }>

const nextOfRestored = (owed: readonly string[], event: PeerEvent): Phase => {
  if (event.name === 'added') return { name: 'restored', owed: including(owed, event.peer) }
  if (event.name !== 'reached' && event.name !== 'removed') return { name: 'restored', owed }
  const remaining = without(owed, event.peer)
  // Removing the last peer does not end the phase. Only the operator can decide to serve without the missed logouts.
  const isOver = remaining.length === 0 && !(event.name === 'removed' && event.wasLast)
  return isOver ? SERVING : { name: 'restored', owed: remaining }
}

const nextOfRunning = (phase: RunningPhase, { name, peer }: PeerEvent): RunningPhase => {
  const { awaited, owed } = phase
  if (name === 'reached' || name === 'removed') return running(without(awaited, peer), without(owed, peer))
  if (name === 'absent') return running(without(awaited, peer), owed)
  if (name === 'away' || (name === 'added' && phase.name === 'starting')) return running(including(awaited, peer), owed)
  return name === 'linked' && awaited.includes(peer) ? running(awaited, including(owed, peer)) : phase
}

/** Returns the peers because of which the shard should get no users. */
export const awaitedIn = (phase: Phase): readonly string[] => {
  if (phase.name === 'restored') return phase.owed
  return phase.name === 'filling' ? [...phase.sources, ...phase.next.awaited] : phase.awaited
}

/**
 * True if a peer may treat its initial sync from this shard as complete. A restored or filling shard lacks data, so it
 * says no. The exception is a peer from which it is being filled, or two new regions would wait for each other.
 */
export const isCompleteFor = (peer: string, phase: Phase): boolean =>
  phase.name === 'filling' ? phase.sources.includes(peer) : phase.name !== 'restored'

const PASTS: readonly ShardPast[] = ['empty', 'new', 'filled']

/**
 * @internal Returns the past of a region, from those of its shards. One shard alone may be empty by chance.
 * @example longestPast(['empty', 'filled']) // 'filled'
 */
export const longestPast = (pasts: readonly (ShardPast | undefined)[]): ShardPast =>
  PASTS.findLast((past) => pasts.includes(past)) ?? 'empty'
