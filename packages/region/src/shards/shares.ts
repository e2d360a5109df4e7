/** Divides the shards of a region evenly between its processes. Each process decides alone, from the same roster. */
import type { Roster } from '@sojourn/core/internal'

/** The number of shards that each process runs, by its id. */
const countsIn = ({ members, owners }: Roster): Map<string, number> => {
  const counts = new Map(members.map(({ id }) => [id, 0]))
  for (const owner of owners) if (owner) counts.set(owner.id, (counts.get(owner.id) ?? 0) + 1)
  return counts
}

/**
 * The free shards that a process takes: each goes to the process that then has the fewest.
 * @param former the process that ran each shard before, which may be about to end
 */
export const sharesOf = (
  id: string,
  free: readonly number[],
  roster: Roster,
  former: ReadonlyMap<number, string>,
): readonly number[] => {
  const counts = countsIn(roster)
  return free.filter((shard) => {
    const others = [...counts].filter(([each]) => each !== former.get(shard))
    const [taker, count] = others.reduce((least, each) => (each[1] < least[1] ? each : least), [id, Infinity])
    counts.set(taker, count + 1)
    return taker === id
  })
}

/** True if a process has fewer shards than any fair division gives it, so that others will give some away. */
export const isShort = (id: string, roster: Roster): boolean =>
  (countsIn(roster).get(id) ?? 0) < Math.floor(roster.owners.length / roster.members.length)

/** True if a process gives a shard away: it is the first of those with the most, and another one has two fewer. */
export const hasSurplus = (id: string, roster: Roster): boolean => {
  const counts = countsIn(roster)
  const most = Math.max(...counts.values())
  const [giver] = [...counts].find(([, count]) => count === most) ?? []
  return giver === id && most - Math.min(...counts.values()) > 1
}

/** A shard that returns sooner was not opened by another process. Milliseconds. */
const RETURN_MS = 5_000
const MIN_PAUSE_MS = 1_000
const MAX_PAUSE_MS = 60_000

/** Pauses the handing over of shards while they come back, because their calls wait at each attempt. Times are monotonic. */
export class Handovers {
  readonly #givenAt = new Map<number, number>()
  #pauseMs = 0
  #until = Number.NEGATIVE_INFINITY

  isPaused(now: number): boolean {
    return now < this.#until
  }

  gave(shard: number, now: number): void {
    this.#givenAt.set(shard, now)
  }

  took(shard: number, now: number): void {
    if (this.isPaused(now) || now > (this.#givenAt.get(shard) ?? Number.NEGATIVE_INFINITY) + RETURN_MS) return
    const isRepeated = now < this.#until + RETURN_MS
    this.#pauseMs = isRepeated ? Math.min(MAX_PAUSE_MS, 2 * this.#pauseMs) : MIN_PAUSE_MS
    this.#until = now + this.#pauseMs
  }
}
