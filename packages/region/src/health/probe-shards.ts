/** Passes a client's probe to all shards of the region, wherever they run. */
import type { ShardReport } from '@sojourn/replica'
import type { Probe } from '@sojourn/wire'
import type { Membership } from '../membership.js'
import { type AskOwner, askOwners } from '../shards/ask-owners.js'

/**
 * Returns the reports in the order of the shards. It does not wait for a shard's next owner, because the client asks again.
 * @throws UNAVAILABLE, SHARD_MOVED
 */
export const probeShards = async (
  membership: Membership,
  probe: Probe,
  signal: AbortSignal,
): Promise<ShardReport[]> => {
  const { shards, processes } = membership
  const ask: AskOwner<ShardReport> = async (owner, numbers) => {
    const request = { call: 'probe', shards: numbers, of: shards.count, args: [probe] }
    if (owner) return (await processes.askOnce(owner, request, signal)) as Record<number, ShardReport>
    return Object.fromEntries(
      shards.all.map(({ number, replica }) => [number, replica.probeShard(probe, number, shards.count)]),
    )
  }
  const all = Array.from({ length: shards.count }, (_, shard) => shard)
  const reports = await askOwners(membership, all, ask, 0)
  return all.map((shard) => reports.get(shard)!)
}
