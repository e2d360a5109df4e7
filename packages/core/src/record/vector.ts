/**
 * Version vectors, which track replication progress. A feed is the numbered sequence of commits from one run
 * (incarnation) of one store. A vector says how much of each feed a region has.
 */
/** The id of a feed: the actor of that run of the store, as 32 hex digits. */
export type FeedId = string

/** For each feed, the sequence number up to which a region has all commits. A missing feed counts as 0. */
export type Vector = ReadonlyMap<FeedId, number>

/** One entry of a vector. */
export interface VectorEntry {
  readonly feed: FeedId
  readonly through: number
}

export const heldThrough = (vector: Vector, feed: FeedId): number => vector.get(feed) ?? 0

/**
 * Raises an entry, and returns true if it changed. It moves the entry to the end, so that the first entry is the least
 * recently raised one.
 */
export const raiseEntry = (vector: Map<FeedId, number>, feed: FeedId, through: number): boolean => {
  if (through <= heldThrough(vector, feed)) return false
  vector.delete(feed)
  vector.set(feed, through)
  return true
}

/**
 * An earlier incarnation of the same store, and the last sequence that it still held when it was reopened. The next
 * incarnation continues the numbers, so a peer that holds the ancestor up to this point also holds the current feed up
 * to it.
 */
export interface Ancestor {
  readonly feed: FeedId
  readonly through: number
}

/** Returns the sequence number after which a peer with `vector` must resume the feed that has these ancestors. */
export const resumeFrom = (vector: Vector, feed: FeedId, lineage: readonly Ancestor[]): number =>
  lineage.reduce(
    (from, ancestor) => Math.max(from, Math.min(heldThrough(vector, ancestor.feed), ancestor.through)),
    heldThrough(vector, feed),
  )
