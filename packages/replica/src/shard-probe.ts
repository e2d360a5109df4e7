/** One shard's answer to the probe of a client that chooses its server. `gateway/prober.ts` joins those of all shards. */
import { formatWritePosition, type Level, parseWritePosition, regionsNeeded } from '@sojourn/core/internal'
import type { Probe } from '@sojourn/wire'
import type { Runtime } from './runtime.js'

/** @internal */
export interface ShardReport {
  readonly meetsLevels: boolean
  /** The write position of the shard's latest commit. */
  readonly position: string
  /** The state of the writes that the probe names. Those that are `missing` have no link to arrive on. */
  readonly writes: 'stored' | 'arriving' | 'missing'
}

/**
 * True if enough regions are within reach for the default levels. A link that has just been lost still counts, so that
 * a reset or a handover moves no client.
 */
export const meetsLevels = ({ settings, links }: Runtime): boolean => {
  const absent = [...settings.peers.keys()].filter((peer) => links.syncTracker.isOutOfReach(peer))
  const isMet = (level: Level) =>
    regionsNeeded(level, settings.members, 'consistency') <= settings.members - absent.length
  // Reads need direct links. Writes are also acknowledged through relays, which may reach any number of regions.
  return isMet(settings.read) && (isMet(settings.write) || absent.some((peer) => links.relayOf(peer) !== undefined))
}

/** @param shard the number of this shard among `shardCount` */
export const probeShard = (runtime: Runtime, probe: Probe, shard: number, shardCount: number): ShardReport => {
  const { settings, store, progress, links } = runtime
  const { region, positions } = probe
  const hasPosition = (position: string) => {
    const { feed, sequence } = parseWritePosition(position)
    return progress.hasCommit(feed, sequence)
  }
  const needsNothing = positions.length === 0 || !settings.peers.has(region)
  // Regions with different numbers of shards do not link until the split has reached both.
  const isStored = needsNothing || (positions.length === shardCount && hasPosition(positions[shard]!))
  return {
    meetsLevels: meetsLevels(runtime),
    position: formatWritePosition({ feed: store.actor, sequence: store.committed }),
    writes: isStored ? 'stored' : (links.get(region) ?? links.relayOf(region)) ? 'arriving' : 'missing',
  }
}
