/**
 * Lists a region's live sessions in pages, most recently written first, for the console and `sojourn sessions --recent`
 * (ADR 51). It merges one page from each shard.
 */
import { SojournError } from '@sojourn/core/internal'
import type { LatestSessions, ShardCaller } from '@sojourn/region/admin'
import { type AdminAnswer, type AdminRequest, RECENT_SESSIONS } from '@sojourn/wire'

/** A page position holds one commit sequence per shard. That shard's next page begins below the sequence. */
const SEPARATOR = '-'
const POSITION = /^\d{1,15}(-\d{1,15})*$/

const parsePosition = (position: string | undefined, shards: number): number[] => {
  if (position === undefined) return Array.from({ length: shards }, () => Number.MAX_SAFE_INTEGER)
  const sequences = position.split(SEPARATOR).map(Number)
  if (POSITION.test(position) && sequences.length === shards) return sequences
  throw new SojournError('INVALID_OPTION', 'before: give the `next` of an earlier page of this region')
}

/**
 * Gives a shard's sessions a rank by which shards can be merged, because their sequences cannot be compared. The rank
 * is the latest use of the session or any after it in the list. That preserves the shard's order, which paging
 * depends on.
 */
const rankSessions = (shard: number, { sessions }: LatestSessions) => {
  let rank = 0
  return sessions
    .toReversed()
    .map((each) => {
      rank = Math.max(rank, each.session.lastUsedAt)
      return { ...each, shard, rank }
    })
    .reverse()
}

/** @throws INVALID_OPTION, UNAVAILABLE */
export const listRecentSessions = async (
  wholeRegion: ShardCaller,
  { before, limit = RECENT_SESSIONS.usual }: AdminRequest<'recent'>,
): Promise<AdminAnswer<'recent'>> => {
  const shards = await wholeRegion.onShards('latest', [parsePosition(before, wholeRegion.shardCount), limit])
  const all = [...shards].flatMap(([shard, latest]) => rankSessions(shard, latest)).sort((a, b) => b.rank - a.rank)
  const next = Array.from({ length: shards.size }, (_, shard) => shards.get(shard)!.rest)
  // Sessions that do not fit on this page must be on the next one.
  for (const { shard, sequence } of all.slice(limit)) next[shard] = Math.max(next[shard]!, sequence + 1)
  const sessions = all.slice(0, limit).map(({ session }) => session)
  return {
    sessions: sessions.sort((a, b) => b.lastUsedAt - a.lastUsedAt),
    next: next.some((sequence) => sequence > 0) ? next.join(SEPARATOR) : undefined,
  }
}
