/** Takes the requests of the keyspace to the servers that run their shards. */
import type { AskKeyOwner, OwnerRequest } from '@sojourn/protocols'
import { shardOf } from '@sojourn/wire'
import type { OpenedRegion } from '../shards/open-region.js'

/** A call between servers arrives with its token, so it must fit the 4 KB that are read before authentication. */
const MAX_BATCH_BYTES = 3_000

interface Batch {
  readonly requests: OwnerRequest[]
  /** The number of shards by which the requests were sorted. */
  readonly count: number
  /** Undefined if the region was split meanwhile. */
  readonly answers: Promise<readonly unknown[] | undefined>
  /** 0 once it is sent. */
  freeBytes: number
}

/** A call to another server opens a connection, so each shard has one call at a time, and the next one collects requests. */
export const askOwners = ({ whole }: OpenedRegion): AskKeyOwner => {
  const last = new Map<number, Batch>()
  const begin = (shard: number): Batch => {
    const send = async () => {
      batch.freeBytes = 0
      if (batch.count !== whole.count) return undefined
      try {
        return (await whole.onShards('keyspace', [batch.requests], [shard])).get(shard)!
      } catch (error) {
        if (batch.count === whole.count) throw error
        return undefined
      }
    }
    const batch: Batch = {
      requests: [],
      count: whole.count,
      freeBytes: MAX_BATCH_BYTES,
      answers: Promise.allSettled([last.get(shard)?.answers]).then(send),
    }
    last.set(shard, batch)
    return batch
  }
  const ask: AskKeyOwner = async (request) => {
    const shard = shardOf(request.handle, whole.count)
    const bytes = Buffer.byteLength(JSON.stringify(request))
    const open = last.get(shard)
    const batch = open?.count === whole.count && open.freeBytes >= bytes ? open : begin(shard)
    batch.freeBytes -= bytes
    const index = batch.requests.push(request) - 1
    const answers = await batch.answers
    return answers ? (answers[index] as never) : ask(request)
  }
  return ask
}
