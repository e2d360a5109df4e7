/** Lists the live sessions of all shards in pages, those that were written last first (ADR 51). */
import { SojournError } from '@sojourn/core/internal'
import type { LatestSessions, ShardCaller } from '@sojourn/region/admin'
import { type AdminAnswer, type AdminRequest, RECENT_SESSIONS } from '@sojourn/wire'

/** A position has a sequence for each shard. The shard's next page begins below it. */
const SEPARATOR = '-'
const POSITION = /^\d{1,15}(-\d{1,15})*$/

const sequencesIn = (position: string | undefined, shards: number): number[] => {
  if (position === undefined) return Array.from({ length: shards }, () => Number.MAX_SAFE_INTEGER)
  const sequences = position.split(SEPARATOR).map(Number)
  if (POSITION.test(position) && sequences.length === shards) return sequences
  throw new SojournError('INVALID_OPTION', 'before: give the `next` of an earlier page of this region')
}

/**
 * Sequences of different shards cannot be compared, so sessions are ranked by the latest use among them and those
 * behind them. That keeps the order of each shard, which its position needs.
 */
const ranked = (shard: number, { sessions }: LatestSessions) => {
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
export const recentSessions = async (
  whole: ShardCaller,
  { before, limit = RECENT_SESSIONS.usual }: AdminRequest<'recent'>,
): Promise<AdminAnswer<'recent'>> => {
  const shards = await whole.onShards('latest', [sequencesIn(before, whole.count), limit])
  const all = [...shards].flatMap(([shard, latest]) => ranked(shard, latest)).sort((a, b) => b.rank - a.rank)
  const next = Array.from({ length: shards.size }, (_, shard) => shards.get(shard)!.rest)
  for (const { shard, sequence } of all.slice(limit)) next[shard] = Math.max(next[shard]!, sequence + 1)
  const sessions = all.slice(0, limit).map(({ session }) => session)
  return {
    sessions: sessions.sort((a, b) => b.lastUsedAt - a.lastUsedAt),
    next: next.some((sequence) => sequence > 0) ? next.join(SEPARATOR) : undefined,
  }
}
