/** Decides which apps of a directory have a keeper. Every app applies this pure function to the same posts. */

/** An app that has a post (`posts.ts`). */
export interface PostingApp {
  readonly id: string
  readonly process: string
  readonly canStart: boolean
  readonly runsShards: boolean
  /** Set if it has a keeper that may run shards, or is starting one. */
  readonly keeper: { readonly runsShards: boolean } | undefined
}

export type KeeperPlan =
  | { readonly action: 'none' }
  /** Start a keeper, if one is still missing after this time. */
  | { readonly action: 'start'; readonly afterMs: number }
  /** The region does not need this app's keeper. */
  | { readonly action: 'stop' }

/** How long an app waits for each one that comes before it, which may be blocked. */
const TURN_MS = 1_500

/**
 * The region wants a keeper for each shard, but at most one for each process, and none for a single process. The
 * owners of shards come first in starting them: a process that has just taken a shard is not blocked.
 */
export const planKeeper = (ownId: string, apps: readonly PostingApp[], shardCount: number): KeeperPlan => {
  const processCount = new Set(apps.map(({ process }) => process)).size
  const wantedCount = processCount > 1 ? Math.min(shardCount, processCount) : 0
  const inOrder = (some: readonly PostingApp[], comesFirst: (app: PostingApp) => boolean) =>
    some.toSorted((a, b) => Number(comesFirst(b)) - Number(comesFirst(a)) || (a.id < b.id ? -1 : 1))
  const parents = inOrder(
    apps.filter(({ keeper }) => keeper),
    ({ keeper }) => keeper!.runsShards,
  )
  const keeperPlace = parents.findIndex(({ id }) => id === ownId)
  if (keeperPlace >= 0) return { action: keeperPlace < wantedCount ? 'none' : 'stop' }
  const missingCount = wantedCount - parents.length
  const starters = inOrder(
    apps.filter(({ keeper, canStart }) => !keeper && canStart),
    ({ runsShards }) => runsShards,
  )
  const place = starters.findIndex(({ id }) => id === ownId)
  if (missingCount <= 0 || place < 0) return { action: 'stop' }
  const isFirst = place < missingCount && starters[place]!.runsShards
  return { action: 'start', afterMs: isFirst ? 0 : TURN_MS * (1 + Math.floor(place / missingCount)) }
}
