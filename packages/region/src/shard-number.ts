/** Creates ids for a shard. */
import { newSessionId, type Random, sessionKey } from '@sojourn/core/internal'
import { shardOf } from '@sojourn/wire'

/** Creates an id whose session belongs to a shard. */
export const idOfShard = (shard: number, shards: number, random: Random): string => {
  for (;;) {
    const id = newSessionId(random)
    if (shards === 1 || shardOf(sessionKey(id), shards) === shard) return id
  }
}
