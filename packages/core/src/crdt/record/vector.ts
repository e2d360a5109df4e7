/**
 * Version vectors, which track replication progress. A feed is the numbered sequence of commits from one run
 * (incarnation) of one store. A vector says how much of each feed a region has.
 */
/** The id of a feed: the actor of that run of the store, as 32 hex digits. */
export type FeedId = string

/** For each feed, the sequence number up to which a region has all commits. A missing feed counts as 0. */
export type Vector = ReadonlyMap<FeedId, number>

/** One entry of a vector: the region has all commits of `feed` up to and including the number `through`. */
export interface VectorEntry {
  readonly feed: FeedId
  readonly through: number
}

export const heldThrough = (vector: Vector, feed: FeedId): number => vector.get(feed) ?? 0

/** Raises an entry and moves it to the end, so the least recently raised is first. Returns true if it changed. */
export const raiseEntry = (vector: Map<FeedId, number>, feed: FeedId, through: number): boolean => {
  if (through <= heldThrough(vector, feed)) return false
  vector.delete(feed)
  vector.set(feed, through)
  return true
}

/**
 * An earlier run of the same store, with the last sequence number that was still on disk when the store was reopened.
 * The next run continues the numbers from there. So a peer that has the ancestor's commits up to some number, at most
 * `through`, also has the current feed up to that number.
 */
export type Ancestor = VectorEntry

/** Returns the sequence number after which a peer with `vector` must resume the feed that has these ancestors. */
export const resumeFrom = (vector: Vector, feed: FeedId, lineage: readonly Ancestor[]): number =>
  lineage.reduce(
    (from, ancestor) => Math.max(from, Math.min(heldThrough(vector, ancestor.feed), ancestor.through)),
    heldThrough(vector, feed),
  )
