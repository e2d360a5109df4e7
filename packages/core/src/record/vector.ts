/** The id of a feed: the actor of one incarnation of a store (32 hex digits). */
export type FeedId = string

/** The sequence of each feed through which somebody holds all commits. A missing feed counts as 0. */
export type Vector = ReadonlyMap<FeedId, number>

/** One entry of a vector. */
export interface VectorEntry {
  readonly feed: FeedId
  readonly through: number
}

export const heldThrough = (vector: Vector, feed: FeedId): number => vector.get(feed) ?? 0

/**
 * Raises an entry, and never lowers it. Moves it to the end, so that the first entry is the one that has not changed
 * for longest.
 */
export const raise = (vector: Map<FeedId, number>, feed: FeedId, through: number): boolean => {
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

/** The sequence after which a holder of `vector` needs the feed with this lineage. */
export const resumeFrom = (vector: Vector, feed: FeedId, lineage: readonly Ancestor[]): number =>
  lineage.reduce(
    (from, ancestor) => Math.max(from, Math.min(heldThrough(vector, ancestor.feed), ancestor.through)),
    heldThrough(vector, feed),
  )
