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

/** Draws the successive placements of one region. Linked regions have equal shard counts, but move independently. */
export const drawPlacements = (random: Prng, shards: readonly number[]): LocationPlan[] => {
  const placements: LocationPlan[] = [{ shards: shards[0]!, location: 0 }]
  for (const count of shards.slice(1)) {
    const last = placements.at(-1)!
    const isSplit = count > last.shards
    const moved = { shards: count, location: last.location + 1, movedFrom: last.location }
    if (!isSplit) placements.push({ ...moved, keepsShards: random.chance(0.5) })
    else if (random.chance(0.4)) placements.push(moved)
    else placements.push({ ...(random.chance(0.5) ? last : withoutMovedFrom(last)), shards: count, keepsShards: false })
  }
  return placements
}

/** Returns the options without `movedFrom`, as they are after a move is done. */
const withoutMovedFrom = ({ shards, location }: LocationPlan): LocationPlan => ({ shards, location })

/**
 * Draws the rollouts for a sequence of placements.
 * @param count the number of processes
 */
export const drawRollouts = (random: Prng, placements: readonly LocationPlan[], count: number): Rollout[] => {
  const allProcesses = Array.from({ length: count }, (_, process) => process)
  const pauseMs = random.pick([0, 20, 300])
  const rollout = (
    at: number,
    kind: Rollout['kind'],
    placement: LocationPlan,
    processes = random.shuffled(allProcesses),
  ) => ({
    ...{ at, kind, placement, processes, pauseMs },
  })
  const rollouts = placements.slice(1).flatMap((next, stage) => {
    const [last, at] = [placements[stage]!, FIRST_STAGE_MS + stage * STAGE_MS + random.between(0, 2_000)]
    if (random.chance(0.75)) return rollout(at, 'forward', next)
    const trialProcesses = random.shuffled(allProcesses).slice(0, random.int(1, count))
    // The trial may be a different split than the final one.
    const isOtherSplit = next.location === last.location && next.shards > 2 * last.shards && random.chance(0.5)
    return [
      rollout(at, 'trial', isOtherSplit ? { ...next, shards: 2 * last.shards } : next, trialProcesses),
      rollout(at + random.pick([0, 1_500]), 'back', last, trialProcesses),
      rollout(at + random.pick([0, 3_000]), 'forward', next),
    ]
  })
  const [finalPlacement, staleProcesses] = [placements.at(-1)!, [random.pick(allProcesses)]]
  const former = withoutMovedFrom(random.pick(placements.slice(0, -1)))
  const last = random.chance(0.7) ? withoutMovedFrom(finalPlacement) : finalPlacement
  return [
    ...rollouts,
    rollout(0, 'stale', former, staleProcesses),
    rollout(0, 'forward', last, [...new Set([...staleProcesses, ...allProcesses])]),
  ]
}
