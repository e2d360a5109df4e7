/** Numbers the *child shards*, which replace a shard in a move or a split. */

/** Returns the shards that replace a shard after a split. From 4 to 16 shards, shard 1 becomes 4, 5, 6 and 7. */
export const childShardsOf = (shard: number, oldCount: number, newCount: number): number[] =>
  Array.from({ length: newCount / oldCount }, (_, offset) => (shard * newCount) / oldCount + offset)
