/**
 * Draws a random plan (the script of a simulated run) in which regions split into more shards or move to another
 * storage location while they serve. The critical phases of a move are brief, so most faults and some calls are
 * triggered by a phase instead of a time.
 */

import { Prng } from '../machine/prng.js'
import { withOptions } from '../processes/option-swarm.js'
import type { ProcessesPlan, ProcessFaultKind, ProcessFaultStep, SitePlan } from '../processes/plan.js'
import type { OperationStep, Plan, Step, TriggeredStep } from '../world/plan.js'
import { regionPlanOf } from '../world/swarm.js'
import { DEFAULT_WEIGHTS, drawLevels, drawWeights } from '../world/workload.js'
import { ACCOUNT_LIFETIME_MS, type AccountStep, type LocationPlan, MOVE_PHASES, type MovePhase } from './plan.js'
import { drawPlacements, drawRollouts, drawShards, FIRST_STAGE_MS, STAGE_MS } from './rollouts.js'

/** The numbers of slots (numbered places for shared sessions), of users with accounts, and of devices per user. */
const SLOTS = 16
const SUBJECTS = 4
const DEVICES = 3
/** The number of calls at random times for each move. */
const CALLS_PER_MOVE = 100

/** Returns the plan of a seed. Options, network and disks come from the base plan of the same seed. */
export const movePlanOf = (seed: number): Plan => {
  const random = new Prng(`plan of moves ${seed}`)
  const basePlan = regionPlanOf(seed)
  const shards = drawShards(random)
  const regions = basePlan.regions.slice(0, Number(random.weighted({ 1: 3, 2: 4, 3: 2 })))
  const placementsByRegion = new Map(regions.map((region) => [region, drawPlacements(random, shards)]))
  const perRegion = <T>(drawForRegion: (region: string) => T) =>
    Object.fromEntries(regions.map((region) => [region, drawForRegion(region)]))
  const hasExactClocks = random.chance(0.5)
  const sites = perRegion((region) =>
    drawSite(random, placementsByRegion.get(region)!, hasExactClocks ? 0 : basePlan.clocks[region]!),
  )
  const processes: ProcessesPlan = {
    ...{ sites, shards: shards[0]!, hasNotes: true, expires: random.chance(0.03) },
    ...{ leaseMs: random.pick([1_000, 3_000]), nearMs: random.pick([0.1, 1]) },
    rollouts: perRegion((region) =>
      drawRollouts(random, placementsByRegion.get(region)!, sites[region]!.processes.length),
    ),
  }
  const options = perRegion((region) => {
    const { session, ...rest } = basePlan.options[region]!
    return {
      ...rest,
      session: {
        ...session,
        maxLifetime: ACCOUNT_LIFETIME_MS,
        idleTimeout: Math.min(session!.idleTimeout as number, 60_000),
      },
    }
  })
  const moveCount = shards.length - 1
  const endsAt = FIRST_STAGE_MS + moveCount * STAGE_MS + 3_000
  const generator = new StepGenerator(random, sites, placementsByRegion)
  const workload = [
    ...generator.drawInitialSessions(),
    ...generator.drawLoad(endsAt, moveCount * CALLS_PER_MOVE),
    ...generator.drawBursts(),
  ]
  const allSteps = [...workload, ...(random.chance(0.25) ? [] : generator.drawFaults(endsAt))].sort(
    (a, b) => a.at - b.at,
  )
  return withOptions({ ...basePlan, regions, options, processes, faults: [], steps: allSteps, endsAt }, processes, 0)
}

/** Draws the storage and processes of one region. The processes of a directory share a machine, and so a clock. */
const drawSite = (random: Prng, placements: readonly LocationPlan[], clock: number): SitePlan => {
  const drawStorage = () => random.pick(['directory', 'database'] as const)
  const [storage, ...later] = Array.from({ length: placements.at(-1)!.location + 1 }, drawStorage)
  const isOneMachine = clock === 0 || [storage, ...later].includes('directory')
  const drawProcess = () => ({ clock: clock + (isOneMachine ? 0 : random.between(-50, 50)), drift: 0 })
  return {
    storage: storage!,
    later,
    processes: Array.from({ length: Number(random.weighted({ 1: 1, 2: 4, 3: 3 })) }, drawProcess),
    statementMs: random.pick([0.2, 2]),
    // [MOVE-3] holds only for a database that keeps confirmed writes.
    lagMs: 0,
  }
}

/** The faults that need no particular storage, and their frequencies. */
const FAULTS = {
  'process-kill': 6,
  'process-close': 2,
  'process-pause': 4,
  'process-apart': 2,
  'regions-apart': 2,
  'region-kill': 2,
}
const STORAGE_FAULTS = {
  directory: { 'region-power': 3, 'storage-full': 4 },
  database: { 'process-cut': 3, 'storage-slow': 1, 'storage-hang': 2, 'storage-reset': 2, 'storage-failover': 3 },
}

class StepGenerator {
  readonly #random: Prng
  readonly #sites: ProcessesPlan['sites']
  readonly #placementsByRegion: ReadonlyMap<string, readonly LocationPlan[]>
  readonly #regions: readonly string[]
  readonly #weights
  readonly #levels
  #lastStepNumber = 0

  constructor(
    random: Prng,
    sites: ProcessesPlan['sites'],
    placementsByRegion: ReadonlyMap<string, readonly LocationPlan[]>,
  ) {
    this.#random = random
    this.#sites = sites
    this.#placementsByRegion = placementsByRegion
    this.#regions = [...placementsByRegion.keys()]
    this.#weights = drawWeights(random, DEFAULT_WEIGHTS)
    this.#levels = { ...drawLevels(random), local: 3 }
  }

  #drawTarget(region = this.#random.pick(this.#regions)) {
    return { region, process: this.#random.int(0, this.#sites[region]!.processes.length - 1) }
  }

  #drawCall(at: number, region?: string, kind = this.#random.weighted(this.#weights)): OperationStep {
    const random = this.#random
    const n = ++this.#lastStepNumber
    return {
      ...{
        do: kind,
        at,
        n,
        client: `c${random.int(0, 3)}`,
        slot: random.int(0, SLOTS - 1),
        ...this.#drawTarget(region),
      },
      ...{ read: random.weighted(this.#levels), write: random.weighted(this.#levels) },
      ...((kind === 'set' || kind === 'save') && { field: `f${random.int(0, 2)}` }),
      // Each amount is unique, which reveals an increment that was applied twice.
      ...(kind === 'increment' && { by: n }),
      ...(kind === 'create' && random.chance(0.3) && { idleMs: random.int(2_000, 8_000) }),
    }
  }

  #drawAccountCall(at: number, region?: string, overrides?: Partial<AccountStep>): AccountStep {
    const random = this.#random
    return {
      ...{ do: 'account', at, call: random.weighted({ login: 2, count: 4, read: 6, cutoff: 0.5 }), write: 'local' },
      ...{
        subject: random.int(0, SUBJECTS - 1),
        device: random.int(0, DEVICES - 1),
        ...this.#drawTarget(region),
        ...overrides,
      },
    }
  }

  #drawAnyCall(at: number, region?: string): Step {
    return this.#random.chance(0.75) ? this.#drawCall(at, region) : this.#drawAccountCall(at, region)
  }

  drawInitialSessions(): Step[] {
    const at = () => this.#random.between(700, FIRST_STAGE_MS)
    return [
      ...times(SLOTS, (slot) => ({ ...this.#drawCall(at(), undefined, 'create'), slot })),
      ...times(SUBJECTS * 2, () => this.#drawAccountCall(at(), undefined, { call: 'login' })),
    ]
  }

  drawLoad(endsAt: number, count: number): Step[] {
    return times(count, () => this.#drawAnyCall(this.#random.between(FIRST_STAGE_MS, endsAt)))
  }

  /**
   * Calls `drawForMove` for each move of each region, with a helper that builds steps triggered by that move's phases.
   */
  #drawForEachMove(
    drawForMove: (region: string, atPhase: AtPhase, placements: readonly [LocationPlan, LocationPlan]) => Step[],
  ): Step[] {
    return [...this.#placementsByRegion].flatMap(([region, placements]) =>
      placements.slice(1).flatMap((next, stage) => {
        const at = FIRST_STAGE_MS + stage * STAGE_MS
        const atPhase: AtPhase = (phase, skips, steps) => ({ do: 'ambush', at, region, moment: phase, skips, steps })
        return drawForMove(region, atPhase, [placements[stage]!, next])
      }),
    )
  }

  /** Draws calls during the switch, which is too brief for calls at random times to hit. */
  drawBursts(): Step[] {
    const random = this.#random
    return this.#drawForEachMove((region, atPhase) =>
      (['copy', 'finish', 'decide', 'run'] as const).flatMap((phase) => {
        const meanMs = random.pick([1, 10, 100])
        const drawCall = () => this.#drawAnyCall(random.exponential(meanMs), random.chance(0.6) ? region : undefined)
        return times(2, () => atPhase(phase, 0, times(4, drawCall)))
      }),
    )
  }

  drawFaults(endsAt: number): Step[] {
    const random = this.#random
    const faultChance = random.pick([0.08, 0.15, 0.3])
    return this.#drawForEachMove((region, atPhase, placements) => {
      // `stay` is reached only when a move is given up. That is rare, so it always gets a fault.
      const phaseFaults = MOVE_PHASES.filter((phase) => phase === 'stay' || random.chance(faultChance)).map((phase) => {
        const skips = random.int(0, phase === 'copy' ? 8 : phase === 'run' ? 0 : random.pick([1, 1, 3]))
        const faultAt = (at: number) => this.#drawFault(at, region, placements)
        return atPhase(phase, skips, [faultAt(0), ...(random.chance(0.25) ? [faultAt(random.exponential(100))] : [])])
      })
      const timedFaults = times(random.int(0, 1), () =>
        this.#drawFault(random.between(FIRST_STAGE_MS, endsAt), region, placements),
      )
      const partition =
        this.#regions.length > 1 && random.chance(0.3) ? [this.#drawHiddenPartition(region, atPhase)] : []
      // Takes the sink down, so that events are pending during the whole move.
      const sinkDown = { do: 'process-fault', at: 0, fault: 'sink-down', region, process: 0, reset: false } as const
      return [
        ...phaseFaults,
        ...timedFaults,
        ...partition,
        atPhase('reserve', 0, [{ ...sinkDown, ms: random.pick([1_000, 6_000]) }]),
      ]
    })
  }

  #drawFault(at: number, region: string, placements: readonly LocationPlan[]): ProcessFaultStep {
    const random = this.#random
    const { storage, later } = this.#sites[region]!
    const { location } = random.pick(placements)
    const fault = random.weighted<ProcessFaultKind>({ ...FAULTS, ...STORAGE_FAULTS[[storage, ...later!][location]!] })
    const process = random.chance(0.6) ? undefined : this.#drawTarget(region).process
    const ms = random.pick([100, 1_500, 4_000, 8_000])
    return { do: 'process-fault', at, fault, region, location, process, ms, reset: random.chance(0.5) }
  }

  /**
   * Draws a partition that begins during a move, and that the region has not noticed when it switches. Meanwhile, a
   * user logs in at another region, and this region ends all of that user's logins (a cutoff).
   */
  #drawHiddenPartition(region: string, atPhase: AtPhase): TriggeredStep {
    const otherRegion = this.#random.pick(this.#regions.filter((name) => name !== region))
    const subject = SUBJECTS + ++this.#lastStepNumber
    return atPhase('copy', 0, [
      { do: 'process-fault', at: 0, fault: 'regions-apart', region, process: 0, ms: 2_500, reset: false },
      ...times(DEVICES, (device) => this.#drawAccountCall(0, otherRegion, { call: 'login', subject, device })),
      this.#drawAccountCall(this.#random.pick([5, 15]), region, { call: 'cutoff', subject }),
    ])
  }
}

/**
 * Builds a step that waits for a phase of a move, and ignores its first `skips` occurrences. Stored plans call such a
 * step an `ambush`, and its phase a `moment`.
 */
type AtPhase = (phase: MovePhase, skips: number, steps: readonly Step[]) => TriggeredStep

const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index))
