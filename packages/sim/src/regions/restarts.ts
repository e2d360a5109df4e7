/**
 * Adds clean restarts and rollbacks to a plan (the script of a simulated run). A rollback restores a disk to its state
 * at an earlier restart. These steps have their own random stream, so the rest of the plan stays the same.
 */

import { Prng } from '../machine/prng.js'
import type { FaultStep, Plan } from '../world/plan.js'

export const withRestarts = (plan: Plan): Plan => {
  const random = new Prng(`restarts ${plan.seed}`)
  const { regions, endsAt, faults } = plan
  // With corrupted rows, more restarts would only lose the writes on those rows, which tests nothing new.
  if (!random.chance(0.25) || faults.includes('rot') || faults.includes('old-row')) return plan
  // Prefers one region, so that its records are written by many incarnations.
  const preferredRegion = random.pick(regions)
  const drawStop = (fault: 'restart' | 'rollback', durationsMs: readonly number[]): FaultStep => ({
    do: 'fault',
    fault,
    at: random.between(500, endsAt),
    region: random.chance(0.8) ? preferredRegion : random.pick(regions),
    ms: random.pick(durationsMs),
    amount: 300,
  })
  const restarts = Array.from({ length: random.int(1, 12) }, () => drawStop('restart', [50, 300, 3_000]))
  const rollbacks = Array.from({ length: random.int(0, 4) }, () => drawStop('rollback', [3_000, 12_000, 30_000]))
  // Partitions the restored region, so that users change old data before a peer can reveal that it is old.
  const partitions = rollbacks
    .filter(() => random.chance(0.6))
    .map(({ at, region, ms }): FaultStep => {
      const ways = regions
        .filter((name) => name !== region)
        .flatMap((name) => [`${name}>${region}`, `${region}>${name}`])
      return {
        do: 'fault',
        fault: 'partition',
        at: at + ms,
        region,
        ms: random.pick([1_000, 10_000]),
        ways,
        reset: true,
      }
    })
  // Moves half of the field writes and increments to a region that is rolled back, around the time of its restore.
  const shiftedSteps = plan.steps.map((step) => {
    if (rollbacks.length === 0 || (step.do !== 'set' && step.do !== 'increment') || random.chance(0.5)) return step
    const { at, region, ms } = random.pick(rollbacks)
    return { ...step, region, at: Math.min(at + ms + random.between(-2_000, 5_000), endsAt) }
  })
  const addedSteps = [...restarts, ...rollbacks, ...partitions].filter(({ at }) => at < endsAt)
  return {
    ...plan,
    faults: [...new Set([...faults, ...addedSteps.map(({ fault }) => fault)])],
    steps: [...shiftedSteps, ...addedSteps].sort((a, b) => a.at - b.at),
  }
}
