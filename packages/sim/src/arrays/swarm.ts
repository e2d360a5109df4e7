/**
 * Adds array edits to a random plan (the script of a simulated run), and sometimes an upgrade to the storage format in
 * which they merge. They have their own random stream, so the rest of the plan stays the same.
 */

import { Prng } from '../machine/prng.js'
import {
  ARRAY_EDITS,
  type ArrayEdit,
  type OperationStep,
  type Plan,
  type Step,
  type UpgradeStep,
} from '../world/plan.js'

/** The first step number of array edits. */
const FIRST_STEP = 50_001
/** The first of two slots (numbered places for sessions) whose sessions live through an upgrade. */
const FIRST_SLOT = 300
const FIRST_FAILOVER_STEP = 60_001
const FAILOVER_SLOT = 310
/** How long the user's first region is cut off in `drawFailover`. */
const FAILOVER_MS = 6_000

/** Returns the plan with array edits. About 40% of plans stay unchanged. */
export const withArrays = (plan: Plan): Plan => {
  const random = new Prng(`arrays ${plan.seed}`)
  const calls = plan.steps.filter((step): step is OperationStep => 'slot' in step)
  if (random.chance(0.4) || calls.length === 0) return plan
  // A region that is limited to the old format could not rejoin regions that switched in its absence.
  const oldFormatRegions =
    random.chance(0.3) && !plan.faults.includes('membership') ? drawOldFormatRegions(random, plan) : []
  const upgrades = oldFormatRegions.flatMap((region) => drawUpgrades(random, plan, region))
  const failover = random.chance(0.3) ? drawFailover(random, plan) : []
  const generator = new EditGenerator(random, calls)
  const addedSteps = [
    ...Array.from({ length: random.int(4, 12) }, () => generator.drawBurst(random.pick(calls))).flat(),
    ...(upgrades.length > 0 ? generator.drawAroundUpgrades(upgrades) : []),
    ...upgrades,
    ...failover,
  ]
  const steps: Step[] = [
    // Gives new sessions an array, except under a chosen id: two creations of one session would have different arrays.
    ...plan.steps.map((step) => (step.do === 'create' && !step.ownId ? { ...step, elements: step.n % 4 } : step)),
    ...addedSteps.filter(({ at }) => at < plan.endsAt),
  ]
  return { ...plan, held: oldFormatRegions, steps: steps.sort((a, b) => a.at - b.at) }
}

/** Picks the regions that start with the old storage format. The plan lists them under `held`. */
const drawOldFormatRegions = (random: Prng, { regions }: Plan): string[] =>
  random.shuffled(regions).slice(0, random.int(1, 3))

const drawUpgrades = (random: Prng, { endsAt, processes }: Plan, region: string): UpgradeStep[] => {
  const at = random.between(0.15, 0.4) * endsAt
  return Array.from({ length: processes?.sites[region]?.processes.length ?? 1 }, (_, process) => ({
    ...{ do: 'upgrade', region, process },
    at: at + random.between(0, 2_000),
  }))
}

/** Tests that the later write wins: a user changes a field three times in a cut-off region, and then once elsewhere. */
const drawFailover = (random: Prng, { regions, wires, processes, endsAt }: Plan): Step[] => {
  let nextStepNumber = FIRST_FAILOVER_STEP
  const [firstRegion, secondRegion] = random.shuffled(regions) as [string, string]
  const at = random.between(3_000, endsAt - 2 * FAILOVER_MS)
  const callStep = (kind: OperationStep['do'], region: string, afterMs: number): OperationStep => ({
    ...{ do: kind, at: at + afterMs, n: nextStepNumber++, client: 'f0', region, slot: FAILOVER_SLOT },
    ...(kind === 'create' ? { write: 'all', elements: 1 } : kind === 'set' && { field: 'f2' }),
  })
  const cut = { at, region: firstRegion, ms: FAILOVER_MS, reset: true }
  const ways = Object.keys(wires).filter((way) => way.split('>').includes(firstRegion))
  return [
    callStep('create', firstRegion, -500),
    processes
      ? { ...cut, do: 'process-fault', fault: 'regions-apart', process: 0 }
      : { ...cut, do: 'fault', fault: 'partition', ways },
    ...[100, 200, 300].map((ms) => callStep('set', firstRegion, ms)),
    callStep('set', secondRegion, FAILOVER_MS - 500),
    ...[2_000, 4_000].map((ms) => callStep('get', secondRegion, FAILOVER_MS + ms)),
  ]
}

class EditGenerator {
  readonly #random: Prng
  /** The other calls of the plan, whose users, regions and sessions the edits share. */
  readonly #calls: readonly OperationStep[]
  readonly #editKinds: readonly ArrayEdit[]
  #nextStepNumber = FIRST_STEP

  constructor(random: Prng, calls: readonly OperationStep[]) {
    this.#random = random
    this.#calls = calls
    // Omits some edits in some plans: after a reordering the order cannot be checked, nor insertions after `clear`.
    const omittedEdits = [...(random.chance(0.5) ? ['sort', 'reverse'] : []), ...(random.chance(0.7) ? ['clear'] : [])]
    this.#editKinds = ARRAY_EDITS.filter((edit) => !omittedEdits.includes(edit) && random.chance(0.8))
  }

  #drawEdit(slot: number, at: number, overrides: Partial<OperationStep> = {}): OperationStep {
    const random = this.#random
    const { client, region, app, process, write } = random.pick(this.#calls)
    return {
      ...{
        do: 'array',
        at,
        n: this.#nextStepNumber++,
        slot,
        client,
        region,
        process,
        ...(app && { app }),
        ...(write && { write }),
      },
      edit: random.pick(this.#editKinds.length > 0 ? this.#editKinds : ARRAY_EDITS),
      isSlow: random.chance(0.3),
      isDeclared: random.chance(0.3),
      ...overrides,
    }
  }

  /** Draws edits of one session by several users, close together in time. Slow requests read the session first. */
  drawBurst({ slot, at }: Pick<OperationStep, 'slot' | 'at'>): OperationStep[] {
    const random = this.#random
    const spreadMs = random.pick([2, 50, 2_000])
    return Array.from({ length: random.int(2, 7) }, () =>
      this.#drawEdit(slot, at + 300 + random.between(0, spreadMs)),
    ).flatMap((step) =>
      step.isSlow ? [{ ...step, do: 'get', n: this.#nextStepNumber++, at: at + random.between(0, 200) }, step] : [step],
    )
  }

  /** Draws sessions whose array is written whole before and during the upgrade, and then edited in the new format. */
  drawAroundUpgrades(upgrades: readonly UpgradeStep[]): OperationStep[] {
    const random = this.#random
    const lastUpgradeAt = Math.max(...upgrades.map(({ at }) => at))
    const beforeUpgrade = { write: 'all', timeoutMs: 2_000, isSlow: false } as const
    return [FIRST_SLOT, FIRST_SLOT + 1].flatMap((slot) => [
      this.#drawEdit(slot, lastUpgradeAt - 2_800, { ...beforeUpgrade, do: 'create', elements: 2 }),
      this.#drawEdit(slot, lastUpgradeAt - 2_400, beforeUpgrade),
      ...(slot === FIRST_SLOT ? this.drawBurst({ slot, at: lastUpgradeAt + random.between(-500, 1_500) }) : []),
      this.#drawEdit(slot, lastUpgradeAt + 3_000, { do: 'touch' }),
      ...[7_000, 9_000].flatMap((ms) => this.drawBurst({ slot, at: lastUpgradeAt + ms })),
    ])
  }
}
