/** The calls of operators that each shard answers, wherever it runs. */
import type { EventKind } from '@sojourn/core/internal'
import type { EventPage, Replica, ReplicaStatus } from '@sojourn/replica'
import { DIGEST_SLICES, type EventPosition, type RecentSession } from '@sojourn/wire'

/** A shard by its number, and the number of shards. */
export interface ShardAt {
  readonly shard: number
  readonly shards: number
}

export interface SliceDigest {
  readonly slice: number
  readonly records: number
  readonly digest: string
}

interface EventsAsked extends EventPosition {
  readonly kinds: readonly EventKind[] | undefined
  /** A sink that also gets the events. */
  readonly sink: string | undefined
}

/** Slices and shards both divide keys by their first bits. */
export const shardOfSlice = (slice: number, shards: number): number => Math.floor((slice * shards) / DIGEST_SLICES)

export interface LatestSessions {
  /** The latest first, each with the sequence of its last commit. */
  readonly sessions: readonly { readonly sequence: number; readonly session: RecentSession }[]
  /** Further sessions are below this sequence; 0 if there are none. */
  readonly rest: number
}

/** Records that are read beyond a page, because the index does not know that a subject's cutoff has ended them. */
const MAX_SKIPPED = 256

/** @param before a sequence for each shard */
const latest = async (
  replica: Replica,
  { shard }: ShardAt,
  before: readonly number[],
  count: number,
): Promise<LatestSessions> => {
  const keys = before[shard] === 0 ? [] : replica.recent.sessions(before[shard]!, count + MAX_SKIPPED + 1)
  const sessions: LatestSessions['sessions'][number][] = []
  for (const [at, { key: handle, sequence }] of keys.entries()) {
    if (sessions.length === count || at === count + MAX_SKIPPED) return { sessions, rest: sequence + 1 }
    const { state, ...details } = await replica.inspect(handle)
    if (state === 'live') sessions.push({ sequence, session: { handle, ...details } as RecentSession })
  }
  return { sessions, rest: 0 }
}

/** Arguments and results are sent as JSON. */
export const SHARD_CALLS = {
  status: async (replica: Replica): Promise<ReplicaStatus> => replica.status(),
  digests: async (replica: Replica, { shard, shards }: ShardAt, asOf: number): Promise<SliceDigest[]> => {
    const digests: SliceDigest[] = []
    for (let slice = 0; slice < DIGEST_SLICES; slice++)
      if (shardOfSlice(slice, shards) === shard) digests.push({ slice, ...(await replica.digest(slice, asOf)) })
    return digests
  },
  versions: async (replica: Replica, _: ShardAt, slice: number, asOf: number) => replica.versions(slice, asOf),
  inspect: (replica: Replica, _: ShardAt, handle: string, pointers: readonly string[]) =>
    replica.inspect(handle, pointers),
  latest,
  events: async (
    { runtime: { outbox } }: Replica,
    { shard }: ShardAt,
    { time, places, kinds, sink }: EventsAsked,
  ): Promise<EventPage> => {
    const start = { time, position: places[shard] }
    return sink === undefined ? outbox.read(start, kinds) : outbox.replay(sink, start, kinds)
  },
  repair: async (replica: Replica): Promise<null> => {
    await replica.compareDigests()
    return null
  },
}
