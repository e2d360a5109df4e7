/**
 * Lists a region's live sessions in pages, most recently written first, for the console and `sojourn sessions --recent`.
 * It merges one page from each shard.
 *
 * A shard walks its feed backwards, which has every session once, in the order of its last commit. An index by time
 * would cost memory for every session and time in every renewal, for a page that operators seldom open.
 */
import { SojournError } from '@sojourn/core/internal'
import type { LatestSessions, ShardCaller } from '@sojourn/region/admin'
import { type AdminAnswer, type AdminRequest, RECENT_SESSIONS } from '@sojourn/wire'

/** A page position, such as `912-877`, has one commit number per shard. The shard's next page begins below it. */
const SEPARATOR = '-'
const POSITION_PATTERN = /^\d{1,15}(-\d{1,15})*$/

const parsePosition = (position: string | undefined, shardCount: number): number[] => {
  if (position === undefined) return Array.from({ length: shardCount }, () => Number.MAX_SAFE_INTEGER)
  const sequences = position.split(SEPARATOR).map(Number)
  if (POSITION_PATTERN.test(position) && sequences.length === shardCount) return sequences
  throw new SojournError('INVALID_OPTION', 'before: give the `next` of an earlier page of this region')
}

/**
 * Ranks a shard's sessions by time, because commit numbers of different shards cannot be compared. The rank is the
 * highest `lastUsedAt` of the session and all those after it. Sorting by rank thus keeps the shard's own order, on
 * which paging depends.
 */
const rankSessions = (shard: number, { sessions }: LatestSessions) => {
  let rank = 0
  return sessions
    .toReversed()
    .map((entry) => {
      rank = Math.max(rank, entry.session.lastUsedAt)
      return { ...entry, shard, rank }
    })
    .reverse()
}

/** @throws INVALID_OPTION, UNAVAILABLE */
export const listRecentSessions = async (
  wholeRegion: ShardCaller,
  { before, limit = RECENT_SESSIONS.usual }: AdminRequest<'recent'>,
): Promise<AdminAnswer<'recent'>> => {
  const pages = await wholeRegion.onShards('latest', [parsePosition(before, wholeRegion.shardCount), limit])
  const ranked = [...pages].flatMap(([shard, page]) => rankSessions(shard, page)).sort((a, b) => b.rank - a.rank)
  const next = Array.from({ length: pages.size }, (_, shard) => pages.get(shard)!.rest)
  // Sessions that do not fit on this page must be on the next one.
  for (const { shard, sequence } of ranked.slice(limit)) next[shard] = Math.max(next[shard]!, sequence + 1)
  const sessions = ranked.slice(0, limit).map(({ session }) => session)
  return {
    sessions: sessions.sort((a, b) => b.lastUsedAt - a.lastUsedAt),
    next: next.some((sequence) => sequence > 0) ? next.join(SEPARATOR) : undefined,
  }
}
