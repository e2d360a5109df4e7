/**
 * Divides a region's shards evenly between its processes. There is no coordinator: each process applies these pure
 * functions to the same *roster*, the list of processes and shard owners.
 */
import { backoffMs, type Roster } from '@sojourn/core/internal'
import type { WantedShards } from './ranking.js'
import type { ShardState } from './shard-state.js'

/** How often the roster is read if leases do not expire. */
export const ROSTER_MS = 1_000
/** The pause before the next attempt to take a free shard. */
export const RETRY_MS = 25
/** If a shard stays free for this long, a process takes it even beyond its fair share. */
const ORPHANED_MS = 250
/** How long a shard must stay free before a process with a taint takes it. The takers have had every chance by then. */
const UNWANTED_MS = 3_000
/** A shard that has opened within this time is the last to be given away, because its calls would wait twice in a row. */
const REST_MS = 1_000
/** How many shards may open or close at once. More would delay each other, and the renewal of the leases. */
const MAX_CONCURRENT_HANDOVERS = 4

/** The region as one process sees it. */
export interface RegionView {
  readonly id: string
  /** The roster of the processes that divide the shards between them (`ranking.ts`). */
  readonly takers: Roster
  /** The result of {@link assignShards}. Any process may take a free shard that is not in this map. */
  readonly assigned: ReadonlyMap<number, string>
  readonly wants: WantedShards
  /** Returns how often this process has failed to open a shard, also before the attempts of others. */
  readonly failureCountOf?: (shard: number) => number
  /** The monotonic time. */
  readonly now: number
}

/** Returns the shards that a process takes now, and those that it gives away. */
export const planHandovers = (
  states: readonly ShardState<unknown>[],
  { id, takers, assigned, wants, failureCountOf, now }: RegionView,
) => {
  const shardsIn = (...names: string[]) => states.flatMap(({ name }, shard) => (names.includes(name) ? shard : []))
  const freeShards = shardsIn('free')
  const ownShards = shardsIn('open', 'paused')
  const capacity = Math.max(0, MAX_CONCURRENT_HANDOVERS - shardsIn('opening', 'leaving').length)
  if (wants === 'none') return { take: [], give: ownShards.slice(0, capacity) }
  const freeState = (shard: number) => states[shard] as Extract<ShardState<unknown>, { name: 'free' }>
  if (wants === 'fewer') {
    const unwanted = freeShards.filter((shard) => now - freeState(shard).since >= UNWANTED_MS)
    // Shards leave only as fast as the child shard opens them, because nobody serves a free one.
    const count = shardsIn('paused').length > 0 ? 0 : Math.max(0, capacity - freeShards.length)
    return { take: unwanted.slice(0, capacity), give: ownShards.slice(0, count) }
  }
  // After failing to open a shard, wait long enough for another process to take it, because that one may succeed.
  // An idle one first needs a roster to notice.
  const retryMs = takers.members.length > 1 ? 2 * ORPHANED_MS : RETRY_MS
  const isDue = (shard: number) => {
    const { since, failure } = freeState(shard)
    const failureCount = Math.max(failure?.count ?? 0, failureCountOf?.(shard) ?? 0)
    if (failureCount > 0) return now - since >= backoffMs(failureCount, retryMs, ROSTER_MS + retryMs)
    return (assigned.get(shard) ?? id) === id || now - since >= ORPHANED_MS
  }
  // Giving a paused shard away would abort a move's switch.
  const isSettled = shardsIn('elsewhere', 'open').length === states.length
  const isGiving = isSettled && wants === 'share' && hasSurplus(id, takers)
  const rested = states.flatMap((state, shard) => ('openedAt' in state && now - state.openedAt >= REST_MS ? shard : []))
  const spare = (rested.length > 0 ? rested : ownShards).slice(-1)
  return { take: freeShards.filter(isDue).slice(0, capacity), give: isGiving ? spare : [] }
}

/** Returns the number of shards that each process runs, by its id. */
const shardCounts = ({ members, owners }: Roster): Map<string, number> => {
  const counts = new Map(members.map(({ id }) => [id, 0]))
  for (const owner of owners) if (owner) counts.set(owner.id, (counts.get(owner.id) ?? 0) + 1)
  return counts
}

/**
 * Returns the id of the process that should take each free shard: the one that then has the fewest.
 * @param previousOwners the previous owner of each shard. It is passed over, because it may be about to exit
 */
export const assignShards = (
  free: readonly number[],
  roster: Roster,
  previousOwners: ReadonlyMap<number, string>,
): Map<number, string> => {
  const counts = shardCounts(roster)
  const takerIds = new Map<number, string>()
  for (const shard of free) {
    const others = [...counts].filter(([id]) => id !== previousOwners.get(shard))
    if (others.length === 0) continue
    const [id, count] = others.reduce((least, entry) => (entry[1] < least[1] ? entry : least))
    counts.set(id, count + 1)
    takerIds.set(shard, id)
  }
  return takerIds
}

/** True if a process has fewer shards than any fair division gives it, so that others will give some away. */
export const isBelowShare = (processId: string, roster: Roster): boolean =>
  (shardCounts(roster).get(processId) ?? Number.POSITIVE_INFINITY) <
  Math.floor(roster.owners.length / roster.members.length)

/** True if this process must give a shard away: it is the first with the most, and another has two fewer. */
export const hasSurplus = (processId: string, roster: Roster): boolean => {
  const counts = shardCounts(roster)
  const maxCount = Math.max(...counts.values())
  const [giver] = [...counts].find(([, count]) => count === maxCount) ?? []
  return giver === processId && maxCount - Math.min(...counts.values()) > 1
}
