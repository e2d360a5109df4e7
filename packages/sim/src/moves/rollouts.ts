/**
 * Draws the moves of a simulated region: the sequence of its shard counts and storage locations, and the rollouts
 * (rolling restarts with new options) that lead through them, including trials and rollbacks.
 */
import type { Prng } from '../machine/prng.js'
import type { LocationPlan, Rollout } from './plan.js'

/** The time allowed for each move or split, milliseconds. */
export const STAGE_MS = 9_000
/** The earliest start of a move, when users have created their sessions, in milliseconds. */
export const FIRST_STAGE_MS = 2_000

/** Possible sequences of shard counts. Where a count repeats, regions only change their location. */
const SHARD_SEQUENCES = [
  [1, 1],
  [1, 2],
  [1, 4],
  [1, 4],
  [2, 2],
  [2, 4],
  [4, 4],
  [1, 1, 4],
  [1, 2, 2],
  [1, 2, 4],
  [2, 2, 2],
  [1, 4, 16],
]

export const drawShards = (random: Prng): readonly number[] => random.pick(SHARD_SEQUENCES)

/**
 * Draws the successive placements (location and shard count) of one region. Linked regions have equal shard counts, but
 * choose their locations independently.
 */
export const drawPlacements = (random: Prng, shards: readonly number[]): LocationPlan[] => {
  const placements: LocationPlan[] = [{ shards: shards[0]!, location: 0 }]
  for (const shardCount of shards.slice(1)) {
    const previous = placements.at(-1)!
    const isSplit = shardCount > previous.shards
    const movedPlacement = { shards: shardCount, location: previous.location + 1, movedFrom: previous.location }
    // Each stage is a move, a move with a split, or a split within the location.
    if (!isSplit) placements.push({ ...movedPlacement, keepsShards: random.chance(0.5) })
    else if (random.chance(0.4)) placements.push(movedPlacement)
    else
      placements.push({
        ...(random.chance(0.5) ? previous : withoutMovedFrom(previous)),
        shards: shardCount,
        keepsShards: false,
      })
  }
  return placements
}

/** Returns the options without `movedFrom`, as they are after a move is done. */
const withoutMovedFrom = ({ shards, location }: LocationPlan): LocationPlan => ({ shards, location })

/**
 * Draws the rollouts for a sequence of placements.
 * @param processCount the number of processes
 */
export const drawRollouts = (random: Prng, placements: readonly LocationPlan[], processCount: number): Rollout[] => {
  const allProcesses = Array.from({ length: processCount }, (_, process) => process)
  const pauseMs = random.pick([0, 20, 300])
  const makeRollout = (
    at: number,
    kind: Rollout['kind'],
    placement: LocationPlan,
    processes = random.shuffled(allProcesses),
  ) => ({
    ...{ at, kind, placement, processes, pauseMs },
  })
  const rollouts = placements.slice(1).flatMap((next, stage) => {
    const previous = placements[stage]!
    const at = FIRST_STAGE_MS + stage * STAGE_MS + random.between(0, 2_000)
    if (random.chance(0.75)) return makeRollout(at, 'forward', next)
    const trialProcesses = random.shuffled(allProcesses).slice(0, random.int(1, processCount))
    // The trial may be a different split than the final one.
    const isOtherSplit = next.location === previous.location && next.shards > 2 * previous.shards && random.chance(0.5)
    return [
      makeRollout(at, 'trial', isOtherSplit ? { ...next, shards: 2 * previous.shards } : next, trialProcesses),
      makeRollout(at + random.pick([0, 1_500]), 'back', previous, trialProcesses),
      makeRollout(at + random.pick([0, 3_000]), 'forward', next),
    ]
  })
  // At the end, one process tries options that are out of date, and then all restart with the final ones.
  const finalPlacement = placements.at(-1)!
  const staleProcesses = [random.pick(allProcesses)]
  const stalePlacement = withoutMovedFrom(random.pick(placements.slice(0, -1)))
  const finalOptions = random.chance(0.7) ? withoutMovedFrom(finalPlacement) : finalPlacement
  return [
    ...rollouts,
    makeRollout(0, 'stale', stalePlacement, staleProcesses),
    makeRollout(0, 'forward', finalOptions, [...new Set([...staleProcesses, ...allProcesses])]),
  ]
}
