/**
 * Forwards requests of the Redis and Memcached listeners to the server that owns the key's shard. Each call to another
 * server opens a connection, so requests are batched: a shard has one call in flight, while the next batch fills.
 */
import { allSettled } from '@sojourn/core/internal'
import type { AskKeyOwner, OwnerRequest } from '@sojourn/protocols'
import { shardOf } from '@sojourn/wire'
import type { OpenedRegion } from '../context.js'

/** A batch is sent together with the caller's token, so it must fit in the 4 KB read before authentication. */
const MAX_BATCH_BYTES = 3_000

interface Batch {
  readonly requests: OwnerRequest[]
  /** The region's number of shards when the batch was started. */
  readonly shardCount: number
  /** Resolves to undefined if the region was split meanwhile. The requests are then routed again. */
  readonly answers: Promise<readonly unknown[] | undefined>
  /** The space left in the batch. It is set to 0 when the batch is sent, so that no request is added later. */
  freeBytes: number
}

/** Returns the function with which the keyspace sends a request to the owner of its shard. */
export const createOwnerRequester = ({ wholeRegion }: OpenedRegion): AskKeyOwner => {
  const latestBatches = new Map<number, Batch>()
  const startBatch = (shard: number): Batch => {
    const send = async () => {
      batch.freeBytes = 0
      if (batch.shardCount !== wholeRegion.shardCount) return undefined
      try {
        return (await wholeRegion.onShards('keyspace', [batch.requests], [shard])).get(shard)!
      } catch (error) {
        if (batch.shardCount === wholeRegion.shardCount) throw error
        return undefined
      }
    }
    const batch: Batch = {
      requests: [],
      shardCount: wholeRegion.shardCount,
      freeBytes: MAX_BATCH_BYTES,
      // Send once the shard's previous batch has finished, even if it failed.
      answers: allSettled([latestBatches.get(shard)?.answers]).then(send),
    }
    latestBatches.set(shard, batch)
    return batch
  }
  const ask: AskKeyOwner = async (request) => {
    const shard = shardOf(request.handle, wholeRegion.shardCount)
    const bytes = Buffer.byteLength(JSON.stringify(request))
    const latest = latestBatches.get(shard)
    const batch =
      latest?.shardCount === wholeRegion.shardCount && latest.freeBytes >= bytes ? latest : startBatch(shard)
    batch.freeBytes -= bytes
    const index = batch.requests.push(request) - 1
    const answers = await batch.answers
    return answers ? (answers[index] as never) : ask(request)
  }
  return ask
}
