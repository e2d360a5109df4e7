/** The operator calls that each shard answers, such as status and repair. `whole-region.ts` routes them to it. */
import type { EventKind } from '@sojourn/core/internal'
import { type EventPage, type Replica, type ReplicaStatus, rangesOfShard, type ShardReport } from '@sojourn/replica'
import { DIGEST_SLICES, type EventPosition, type Probe, type RecentSession, withRelayedAs } from '@sojourn/wire'
import { shardMovedError } from '../shards/own-shard.js'
import { needsRekey } from '../status.js'

/** A shard's number, and the total number of shards. */
export interface ShardIdentity {
  readonly shard: number
  readonly shards: number
}

export interface SliceDigest {
  readonly slice: number
  readonly records: number
  readonly digest: string
}

interface EventsRequest extends EventPosition {
  readonly kinds: readonly EventKind[] | undefined
  /** A sink to which the events are also replayed. */
  readonly sink: string | undefined
}

/** Returns the shard of a *slice*, a key range with its own checksum. Both divide the keys by their first bits. */
export const shardOfSlice = (slice: number, shards: number): number => Math.floor((slice * shards) / DIGEST_SLICES)

export interface LatestSessions {
  /** The latest session first, each with the sequence number of its last commit. */
  readonly sessions: readonly { readonly sequence: number; readonly session: RecentSession }[]
  /** The next page starts below this sequence number. 0 if there are no more sessions. */
  readonly rest: number
}

/** How many ended sessions a page may skip. The index still lists those that `endSubject` has ended. */
const MAX_SKIPPED = 256

/** Returns a page of the most recently written sessions. @param before for each shard, the previous page's `rest` */
const latestSessions = async (
  replica: Replica,
  { shard }: ShardIdentity,
  before: readonly number[],
  count: number,
): Promise<LatestSessions> => {
  const keys = before[shard] === 0 ? [] : replica.recent.sessions(before[shard]!, count + MAX_SKIPPED + 1)
  const sessions: LatestSessions['sessions'][number][] = []
  for (const [index, { key: handle, sequence }] of keys.entries()) {
    if (sessions.length === count || index === count + MAX_SKIPPED) return { sessions, rest: sequence + 1 }
    const { state, ...details } = await replica.inspect(handle)
    if (state === 'live') sessions.push({ sequence, session: { handle, ...details } as RecentSession })
  }
  return { sessions, rest: 0 }
}

export interface ShardReplication {
  readonly feed: string
  /** The sequence of the latest commit. */
  readonly head: number
  /** For each peer, the sequence up to which it has stored this region's writes. */
  readonly storedThrough: readonly (readonly [peer: string, sequence: number])[]
}

const replication = async ({ runtime }: Replica, { shard }: ShardIdentity): Promise<ShardReplication> => {
  const { settings, store, links, backlogs } = runtime
  // After a lapsed lease, another process may have made later commits.
  if (!settings.isOwner()) throw shardMovedError(shard)
  const storedBy = (peer: string): number => {
    const link = links.get(peer)
    if (link) return store.committed - link.status.unacked
    const acked = backlogs.ackedBy(peer) ?? 0
    if (!store.tail.covers(acked)) return acked
    // Commits that came from other regions are acknowledged late, and are not this region's writes.
    for (const { sequence, origin } of store.tail.after(acked)) if (origin === undefined) return sequence - 1
    return store.committed
  }
  const storedThrough = Array.from(settings.peers.keys(), (peer) => [peer, storedBy(peer)] as const)
  return { feed: store.actor, head: store.committed, storedThrough }
}

/** One round of `sojourn verify --with-peers`. @param ranges the unproved key ranges of all shards. Null: all ranges */
const prove = async (replica: Replica, { shard, shards }: ShardIdentity, peer: string, ranges: number[] | null) => {
  const asked = new Set(ranges)
  const unproved = rangesOfShard(shard, shards).filter((range) => ranges === null || asked.has(range))
  const link = replica.runtime.links.get(peer)
  const round = link && unproved.length > 0 ? await link.proofs.prove(unproved) : undefined
  return { state: replica.status().links[peer]?.state ?? 'down', unproved, differs: false, ...round }
}

/** Arguments and results are sent as JSON. */
export const SHARD_CALLS = {
  status: async (replica: Replica): Promise<ReplicaStatus> => withRelayedAs('down', replica.status()),
  digests: async (replica: Replica, { shard, shards }: ShardIdentity, asOf: number): Promise<SliceDigest[]> => {
    const digests: SliceDigest[] = []
    for (let slice = 0; slice < DIGEST_SLICES; slice++)
      if (shardOfSlice(slice, shards) === shard) digests.push({ slice, ...(await replica.digest(slice, asOf)) })
    return digests
  },
  versions: async (replica: Replica, _: ShardIdentity, slice: number, asOf: number) => replica.versions(slice, asOf),
  inspect: (
    replica: Replica,
    _: ShardIdentity,
    handle: string,
    pointers: readonly string[],
    secretHash?: string | null,
  ) => replica.inspect(handle, pointers, secretHash ?? undefined),
  /** Returns up to two handles that begin with a prefix, which is enough to tell if it is unique. */
  handles: async ({ runtime: { store } }: Replica, _: ShardIdentity, prefix: string): Promise<string[]> => {
    const [keys = []] = store.index.keys(Number.parseInt(prefix.slice(0, 2), 16))
    return keys.filter((key) => key.startsWith(prefix)).slice(0, 2)
  },
  latest: latestSessions,
  replication,
  prove,
  probe: async (replica: Replica, { shard, shards }: ShardIdentity, probe: Probe): Promise<ShardReport> =>
    replica.probeShard(probe, shard, shards),
  events: async (
    { runtime: { outbox } }: Replica,
    { shard }: ShardIdentity,
    { time, places, kinds, sink }: EventsRequest,
  ): Promise<EventPage> => {
    const start = { time, position: places[shard] }
    return sink === undefined ? outbox.read(start, kinds) : outbox.replay(sink, start, kinds)
  },
  wrappedKeys: async ({ runtime: { rekey } }: Replica) => rekey?.wrappedKeys.toBase64(),
  resumeRekey: async (replica: Replica, _: ShardIdentity, active: string): Promise<ReplicaStatus> => {
    // The status reports a failure.
    if (needsRekey(replica.status(), active)) replica.rekey().catch(() => {})
    return replica.status()
  },
  repair: async (replica: Replica): Promise<null> => {
    await replica.compareDigests()
    return null
  },
}
