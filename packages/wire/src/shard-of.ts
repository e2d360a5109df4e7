/** Maps session keys to shards. Servers and clients share this, so that they agree on which shard has a session. */
import { KEY_BYTES, type SessionKey } from '@sojourn/core/internal'

export const MAX_SHARDS = 256

/**
 * Returns the shard of a session. The first bits of its key, which is a hash in hex, decide.
 * @param shards a power of two, at most {@link MAX_SHARDS}
 */
export const shardOf = (key: SessionKey, shards: number): number =>
  shards === 1 ? 0 : ((Number.parseInt(key.slice(0, 2), 16) * shards) / MAX_SHARDS) | 0

/** Returns the lowest key of a shard. */
export const firstKeyOf = (shard: number, shards: number): SessionKey =>
  ((shard * MAX_SHARDS) / shards)
    .toString(16)
    .padStart(2, '0')
    .padEnd(2 * KEY_BYTES, '0')
