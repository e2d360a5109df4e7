/** One shard's answer to the probe of a client that chooses its server. `gateway/prober.ts` joins those of all shards. */
import {
  formatWritePosition,
  isAboveLocal,
  type Level,
  parseWritePosition,
  regionsNeeded,
} from '@sojourn/core/internal'
import { type Impairment, isOnlyFull, markOnlyFull, type Probe, type ReplicaStatus } from '@sojourn/wire'
import type { Runtime } from './runtime.js'

/**
 * How long a shard stays impaired after its storage was full. A storage at its limit gets a little space with each
 * expired session, and clients must not return for that.
 */
const FULL_HOLD_MS = 60_000

/** @internal */
export interface ShardReport {
  /** False if the shard cannot serve this probe's client well. Processes of other versions read this name. */
  readonly meetsLevels: boolean
  /**
   * Set while the shard has had no link since its start. It is `ahead` if it may have logouts that its peers lack, and
   * otherwise `stale`. Only all shards together show whether clients should leave.
   */
  readonly unlinked?: 'ahead' | 'stale' | undefined
  /** The write position of the shard's latest commit. */
  readonly position: string
  /**
   * The state of the writes that the probe names. Those that are `missing` have no link to arrive on. Those that a
   * client need not wait for count as `stored`.
   */
  readonly writes: 'stored' | 'arriving' | 'missing'
}

/**
 * True if enough regions are within reach for the default levels. A link that has just been lost still counts, so that
 * a reset or a handover moves no client.
 */
const meetsLevels = ({ settings, links }: Runtime): boolean => {
  const absent = [...settings.peers.keys()].filter((peer) => links.syncTracker.isOutOfReach(peer))
  const isMet = (level: Level) =>
    regionsNeeded(level, settings.members, 'consistency') <= settings.members - absent.length
  // Reads need direct links. Writes are also acknowledged through relays, which may reach any number of regions.
  return isMet(settings.read) && (isMet(settings.write) || absent.some((peer) => links.relayOf(peer) !== undefined))
}

/**
 * True if clients should leave for lack of space. A shard that fills up during a partition keeps them, because no other
 * region has their latest logins and logouts.
 */
const lacksSpace = ({ settings, store, links: { syncTracker } }: Runtime): boolean =>
  store.sinceFullMs < FULL_HOLD_MS &&
  (settings.peers.size === 0 || !syncTracker.isAlone || syncTracker.sinceFullAtLinkLossMs < FULL_HOLD_MS)

/**
 * Returns the reason why a shard that has started without a link is stale: all peers have refused it, or its store has
 * lost rows, or begun empty. Any other one has only restarted during a partition, and leaving it could undo logouts. The
 * answer must not depend on later writes: apps that have left would not return, while new ones would stay.
 */
const stalenessOf = ({ store, links }: Runtime): Impairment | undefined => {
  const { areFromAll, wasAhead } = links.syncTracker.startRefusals
  if (areFromAll && !wasAhead) return 'refused'
  if (!links.syncTracker.hasStartedAlone) return undefined
  const { head, rowLoss } = store.recovered
  if (rowLoss) return 'lost-rows'
  return head === 0 || links.knownStores.hasBegunAlone ? 'empty' : undefined
}

const isStale = (runtime: Runtime): boolean => stalenessOf(runtime) !== undefined

const unlinkedStateOf = (runtime: Runtime): ShardReport['unlinked'] => {
  if (isStale(runtime)) return 'stale'
  const { hasStartedAlone, startRefusals } = runtime.links.syncTracker
  return hasStartedAlone || startRefusals.areFromAll ? 'ahead' : undefined
}

const failsCalls = (runtime: Runtime): boolean => !meetsLevels(runtime) || lacksSpace(runtime)

/** True if clients should look for another server: this shard misses its quorums, has no space for logins, or is stale. */
export const isImpaired = (runtime: Runtime): boolean => failsCalls(runtime) || isStale(runtime)

/** Returns the fields of the status that explain {@link isImpaired}. */
export const impairmentStatus = (runtime: Runtime): Pick<ReplicaStatus, 'impairments' | 'hasRestartedAlone'> => {
  const impairments: Impairment[] = []
  const staleness = stalenessOf(runtime)
  if (staleness) impairments.push(staleness)
  if (!meetsLevels(runtime)) impairments.push('quorum')
  if (lacksSpace(runtime)) impairments.push('full')
  return {
    impairments: impairments.length > 0 ? impairments : undefined,
    hasRestartedAlone: unlinkedStateOf(runtime) === 'ahead' || undefined,
  }
}

/**
 * True if the shard lacks space, but still reads and ends its clients' sessions. The exception is a shard that has lost
 * its only peer while it was full: its clients have moved there, so new ones must follow.
 */
const lacksOnlySpace = (runtime: Runtime): boolean => {
  const { status, isAlone } = runtime.links.syncTracker
  if (isAlone && runtime.settings.peers.size === 1) return false
  return lacksSpace(runtime) && meetsLevels(runtime) && status.phase === 'serving' && !isStale(runtime)
}

/**
 * True if this shard is in sync with a majority of the regions, and none of them reaches the peer. A client that has
 * failed over to that peer should return without its writes, because it misses those of all other regions there.
 *
 * The peer cannot decide that. It is also alone if this region is the stale one, and the third has failed.
 */
const isCutOff = ({ settings: { members }, links }: Runtime, peer: string): boolean =>
  links.syncTracker.isOutOfReach(peer) &&
  links.relayOf(peer) === undefined &&
  1 + links.syncTracker.inSyncCount >= regionsNeeded('majority', members, 'consistency')

/**
 * True if this shard may lack all sessions of an absent peer: it has started empty, and neither it nor a linked region
 * is known to have had them. Two new servers that link only with each other are a majority, but must take no clients
 * from the third. With a quorum as the default, they may, because the third fails its calls.
 */
const lacksSessionsOf = ({ settings, links, progress }: Runtime, peer: string, position?: string): boolean => {
  if (position === undefined || isAboveLocal(settings.read) || isAboveLocal(settings.write)) return false
  if (!settings.peers.has(peer) || !links.syncTracker.isNewTo(peer)) return false
  if (links.get(peer) ?? links.relayOf(peer)) return false
  const { feed, sequence } = parseWritePosition(position)
  return sequence > 0 && [...links].every((link) => progress.ackedBy(link.peer.feed, feed) === 0)
}

/** @param shard the number of this shard among `shardCount` */
export const probeShard = (runtime: Runtime, probe: Probe, shard: number, shardCount: number): ShardReport => {
  const { settings, store, progress, links } = runtime
  const { region, positions } = probe
  const hasPosition = (position: string) => {
    const { feed, sequence } = parseWritePosition(position)
    return progress.hasCommit(feed, sequence)
  }
  const needsNothing = positions.length === 0 || !settings.peers.has(region) || isCutOff(runtime, region)
  // Regions with different numbers of shards do not link until the split has reached both.
  const isStored = needsNothing || (positions.length === shardCount && hasPosition(positions[shard]!))
  const isInTouch = (links.get(region) ?? links.relayOf(region)) !== undefined
  // Failed logins at a full server are better than undone logouts here.
  const isWorseThanFull = isOnlyFull(positions) && !needsNothing && !(isStored && isInTouch)
  const position = formatWritePosition({ feed: store.actor, sequence: store.committed })
  return {
    meetsLevels: !failsCalls(runtime) && !isWorseThanFull && !lacksSessionsOf(runtime, region, positions[shard]),
    unlinked: unlinkedStateOf(runtime),
    position: lacksOnlySpace(runtime) ? markOnlyFull(position) : position,
    writes: isStored ? 'stored' : isInTouch ? 'arriving' : 'missing',
  }
}
