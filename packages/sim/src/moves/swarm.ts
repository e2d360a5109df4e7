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
import { drawLevels, drawWeights, USUAL } from '../world/workload.js'
import { ACCOUNT_MS, type AccountStep, type LocationPlan, MOVE_PHASES, type MovePhase } from './plan.js'
import { drawPlacements, drawRollouts, drawShards, FIRST_STAGE_MS, STAGE_MS } from './rollouts.js'

/** The numbers of shared sessions, of users with accounts, and of devices per user. */
const SLOTS = 16
const SUBJECTS = 4
const DEVICES = 3
/** The number of calls at random times for each move. */
const CALLS = 100

/** Options, network and disks come from the base plan of the same seed. */
export const movePlanOf = (seed: number): Plan => {
  const random = new Prng(`plan of moves ${seed}`)
  const base = regionPlanOf(seed)
  const shards = drawShards(random)
  const regions = base.regions.slice(0, Number(random.weighted({ 1: 3, 2: 4, 3: 2 })))
  const placementsByRegion = new Map(regions.map((region) => [region, drawPlacements(random, shards)]))
  const each = <T>(draw: (region: string) => T) => Object.fromEntries(regions.map((region) => [region, draw(region)]))
  const isExact = random.chance(0.5)
  const sites = each((region) => drawSite(random, placementsByRegion.get(region)!, isExact ? 0 : base.clocks[region]!))
  const processes: ProcessesPlan = {
    ...{ sites, shards: shards[0]!, hasNotes: true, expires: random.chance(0.03) },
    ...{ leaseMs: random.pick([1_000, 3_000]), nearMs: random.pick([0.1, 1]) },
    rollouts: each((region) => drawRollouts(random, placementsByRegion.get(region)!, sites[region]!.processes.length)),
  }
  const options = each((region) => {
    const { session, ...rest } = base.options[region]!
    return {
      ...rest,
      session: { ...session, maxLifetime: ACCOUNT_MS, idleTimeout: Math.min(session!.idleTimeout as number, 60_000) },
    }
  })
  const stages = shards.length - 1
  const endsAt = FIRST_STAGE_MS + stages * STAGE_MS + 3_000
  const steps = new StepGenerator(random, sites, placementsByRegion)
  const workload = [...steps.beginning(), ...steps.load(endsAt, stages * CALLS), ...steps.bursts()]
  const all = [...workload, ...(random.chance(0.25) ? [] : steps.faults(endsAt))].sort((a, b) => a.at - b.at)
  return withOptions({ ...base, regions, options, processes, faults: [], steps: all, endsAt }, processes, 0)
}

/** The processes of a directory share a machine, and so a clock. */
const drawSite = (random: Prng, placements: readonly LocationPlan[], clock: number): SitePlan => {
  const drawStorage = () => random.pick(['directory', 'database'] as const)
  const [storage, ...later] = Array.from({ length: placements.at(-1)!.location + 1 }, drawStorage)
  const isOneMachine = clock === 0 || [storage, ...later].includes('directory')
  const drawProcess = () => ({ clock: clock + (isOneMachine ? 0 : random.between(-50, 50)), drift: 0, hasMarks: true })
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
  #n = 0

  constructor(
    random: Prng,
    sites: ProcessesPlan['sites'],
    placementsByRegion: ReadonlyMap<string, readonly LocationPlan[]>,
  ) {
    this.#random = random
    this.#sites = sites
    this.#placementsByRegion = placementsByRegion
    this.#regions = [...placementsByRegion.keys()]
    this.#weights = drawWeights(random, USUAL)
    this.#levels = { ...drawLevels(random), local: 3 }
  }

  #where(region = this.#random.pick(this.#regions)) {
    return { region, process: this.#random.int(0, this.#sites[region]!.processes.length - 1) }
  }

  #call(at: number, region?: string, kind = this.#random.weighted(this.#weights)): OperationStep {
    const random = this.#random
    const n = ++this.#n
    return {
      ...{ do: kind, at, n, client: `c${random.int(0, 3)}`, slot: random.int(0, SLOTS - 1), ...this.#where(region) },
      ...{ read: random.weighted(this.#levels), write: random.weighted(this.#levels) },
      ...((kind === 'set' || kind === 'save') && { field: `f${random.int(0, 2)}` }),
      // Each amount is unique, which reveals an increment that was applied twice.
      ...(kind === 'increment' && { by: n }),
      ...(kind === 'create' && random.chance(0.3) && { idleMs: random.int(2_000, 8_000) }),
    }
  }

  #account(at: number, region?: string, more?: Partial<AccountStep>): AccountStep {
    const random = this.#random
    return {
      ...{ do: 'account', at, call: random.weighted({ login: 2, count: 4, read: 6, cutoff: 0.5 }), write: 'local' },
      ...{ subject: random.int(0, SUBJECTS - 1), device: random.int(0, DEVICES - 1), ...this.#where(region), ...more },
    }
  }

  #anyCall(at: number, region?: string): Step {
    return this.#random.chance(0.75) ? this.#call(at, region) : this.#account(at, region)
  }

  beginning(): Step[] {
    const at = () => this.#random.between(700, FIRST_STAGE_MS)
    return [
      ...times(SLOTS, (slot) => ({ ...this.#call(at(), undefined, 'create'), slot })),
      ...times(SUBJECTS * 2, () => this.#account(at(), undefined, { call: 'login' })),
    ]
  }

  load(endsAt: number, count: number): Step[] {
    return times(count, () => this.#anyCall(this.#random.between(FIRST_STAGE_MS, endsAt)))
  }

  /** Calls `draw` for each move of each region, with a helper that builds steps triggered by that move's phases. */
  #eachMove(
    draw: (region: string, atPhase: AtPhase, placements: readonly [LocationPlan, LocationPlan]) => Step[],
  ): Step[] {
    return [...this.#placementsByRegion].flatMap(([region, placements]) =>
      placements.slice(1).flatMap((next, stage) => {
        const at = FIRST_STAGE_MS + stage * STAGE_MS
        const atPhase: AtPhase = (moment, skips, steps) => ({ do: 'ambush', at, region, moment, skips, steps })
        return draw(region, atPhase, [placements[stage]!, next])
      }),
    )
  }

  /** Draws calls during the switch, which is too brief for calls at random times to hit. */
  bursts(): Step[] {
    const random = this.#random
    return this.#eachMove((region, atPhase) =>
      (['copy', 'finish', 'decide', 'run'] as const).flatMap((moment) => {
        const meanMs = random.pick([1, 10, 100])
        const draw = () => this.#anyCall(random.exponential(meanMs), random.chance(0.6) ? region : undefined)
        return times(2, () => atPhase(moment, 0, times(4, draw)))
      }),
    )
  }

  faults(endsAt: number): Step[] {
    const random = this.#random
    const density = random.pick([0.08, 0.15, 0.3])
    return this.#eachMove((region, atPhase, placements) => {
      const aimed = MOVE_PHASES.filter((moment) => moment === 'stay' || random.chance(density)).map((moment) => {
        const skips = random.int(0, moment === 'copy' ? 8 : moment === 'run' ? 0 : random.pick([1, 1, 3]))
        const draw = (at: number) => this.#fault(at, region, placements)
        return atPhase(moment, skips, [draw(0), ...(random.chance(0.25) ? [draw(random.exponential(100))] : [])])
      })
      const others = times(random.int(0, 1), () =>
        this.#fault(random.between(FIRST_STAGE_MS, endsAt), region, placements),
      )
      const partition = this.#regions.length > 1 && random.chance(0.3) ? [this.#hiddenPartition(region, atPhase)] : []
      // Takes the sink down, so that events are pending during the whole move.
      const sinkDown = { do: 'process-fault', at: 0, fault: 'sink-down', region, process: 0, reset: false } as const
      return [
        ...aimed,
        ...others,
        ...partition,
        atPhase('reserve', 0, [{ ...sinkDown, ms: random.pick([1_000, 6_000]) }]),
      ]
    })
  }

  #fault(at: number, region: string, placements: readonly LocationPlan[]): ProcessFaultStep {
    const random = this.#random
    const { storage, later } = this.#sites[region]!
    const { location } = random.pick(placements)
    const fault = random.weighted<ProcessFaultKind>({ ...FAULTS, ...STORAGE_FAULTS[[storage, ...later!][location]!] })
    const process = random.chance(0.6) ? undefined : this.#where(region).process
    const ms = random.pick([100, 1_500, 4_000, 8_000])
    return { do: 'process-fault', at, fault, region, location, process, ms, reset: random.chance(0.5) }
  }

  /** A region switches during a partition that it has not noticed, with a cutoff of logins that it has not received. */
  #hiddenPartition(region: string, atPhase: AtPhase): TriggeredStep {
    const other = this.#random.pick(this.#regions.filter((name) => name !== region))
    const subject = SUBJECTS + ++this.#n
    return atPhase('copy', 0, [
      { do: 'process-fault', at: 0, fault: 'regions-apart', region, process: 0, ms: 2_500, reset: false },
      ...times(DEVICES, (device) => this.#account(0, other, { call: 'login', subject, device })),
      this.#account(this.#random.pick([5, 15]), region, { call: 'cutoff', subject }),
    ])
  }
}

type AtPhase = (moment: MovePhase, skips: number, steps: readonly Step[]) => TriggeredStep

const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at))
