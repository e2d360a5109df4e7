/**
 * Draws a random plan (the script of a simulated run) in which each region has several processes. Besides random calls
 * and faults, it aims calls at the moments that break such regions: reads around a write, concurrent updates, writes
 * just before a fault, and takeovers of shards.
 */
import { withArrays } from '../arrays/swarm.js'
import { Prng } from '../machine/prng.js'
import type { OperationStep, Plan, Step } from '../world/plan.js'
import { regionPlanOf } from '../world/swarm.js'
import { withOptions } from './option-swarm.js'
import {
  PROCESS_FAULTS,
  type ProcessesPlan,
  type ProcessFaultKind,
  type ProcessFaultStep,
  type SitePlan,
} from './plan.js'

/** The largest offset of a process's wall clock from its region's, milliseconds. */
const CLOCK_ERROR_MS = 50

const MAX_WORLD_MS = 60_000

/** Returns the plan of a seed. Users and options come from the base plan of the same seed. */
export const processPlanOf = (seed: number): Plan => {
  const random = new Prng(`plan of processes ${seed}`)
  const basePlan = compressInTime(regionPlanOf(seed))
  const shards = random.pick([1, 1, 4])
  const regions = basePlan.regions.slice(0, 2)
  const sites = Object.fromEntries(regions.map((name) => [name, drawSite(random, basePlan.clocks[name]!)]))
  const processes: ProcessesPlan = {
    sites,
    shards,
    leaseMs: random.pick([1_000, 3_000]),
    nearMs: random.pick([0.1, 1]),
    expires: random.chance(0.2),
  }
  const operations = basePlan.steps.flatMap((step): OperationStep[] => {
    if (!('slot' in step)) return []
    const region = regions.includes(step.region) ? step.region : random.pick(regions)
    return [{ ...step, region, process: random.int(0, sites[region]!.processes.length - 1) }]
  })
  const surroundingReads = operations.flatMap((step) =>
    random.chance(0.3) ? drawSurroundingReads(random, step, sites) : [],
  )
  const concurrentUpdates = operations.flatMap((step) =>
    step.do === 'set' && random.chance(0.3) ? drawConcurrentUpdate(random, step, sites) : [],
  )
  const faults = drawFaults(random, basePlan, sites)
  const takeovers = regions.flatMap((region) => drawTakeover(random, region, basePlan, processes))
  const interruptedWrites = faults.flatMap((fault, index) => drawInterruptedWrites(random, fault, index, sites))
  const steps = [
    ...operations,
    ...surroundingReads,
    ...concurrentUpdates,
    ...interruptedWrites,
    ...takeovers,
    ...faults,
  ]
  const plan = { ...basePlan, regions, processes, faults: [], steps: steps.sort((a, b) => a.at - b.at) }
  return withArrays(withOptions(plan, processes))
}

/** Compresses a plan in time. Handovers take only seconds, so long runs find no more bugs than short ones. */
const compressInTime = (plan: Plan): Plan => {
  const scale = Math.min(1, MAX_WORLD_MS / plan.endsAt)
  return {
    ...plan,
    endsAt: plan.endsAt * scale,
    steps: plan.steps.map((step) => ({ ...step, at: step.at * scale })),
    options: Object.fromEntries(
      Object.entries(plan.options).map(([region, options]) => [
        region,
        {
          ...options,
          session: {
            ...options.session,
            idleTimeout: Math.min(options.session!.idleTimeout as number, MAX_WORLD_MS),
            maxLifetime: MAX_WORLD_MS,
          },
        },
      ]),
    ),
  }
}

const drawSite = (random: Prng, clockMs: number): SitePlan => {
  const storage = random.pick(['directory', 'database'] as const)
  const drawClock = () => ({
    clock: clockMs + random.between(-1, 1) * CLOCK_ERROR_MS,
    drift: random.between(-1, 1) * 0.001,
  })
  const sharedClock = drawClock()
  return {
    storage,
    processes: Array.from({ length: random.int(2, 4) }, () => (storage === 'directory' ? sharedClock : drawClock())),
    statementMs: random.pick([0.2, 2]),
    lagMs: random.pick([0, 0, 20, 500]),
  }
}

/** Draws reads at random processes just before and after a call, when they may still have an older cache entry. */
const drawSurroundingReads = (random: Prng, step: OperationStep, sites: ProcessesPlan['sites']): OperationStep[] => {
  const { region, slot, at, client } = step
  const processCount = sites[region]!.processes.length
  const readStep = (delayMs: number): OperationStep => ({
    ...{ do: 'get', n: 0, client, region, slot, read: 'local' },
    at: Math.max(0, at + delayMs),
    process: random.int(0, processCount - 1),
  })
  const delays = [
    -random.exponential(100),
    -random.exponential(100),
    ...Array.from({ length: 4 }, () => random.exponential(5)),
  ]
  return delays.map(readStep)
}

/** The first step number of interrupted writes. */
const FIRST_INTERRUPTED_STEP = 10_001
const INTERRUPTED_PER_FAULT = 4

/**
 * Draws increments just before a fault, so that some answers are lost. Each amount is unique, which reveals a repeat.
 */
const drawInterruptedWrites = (
  random: Prng,
  { region, at }: ProcessFaultStep,
  index: number,
  sites: ProcessesPlan['sites'],
): OperationStep[] =>
  Array.from({ length: INTERRUPTED_PER_FAULT }, (_, writeIndex): OperationStep => {
    const n = FIRST_INTERRUPTED_STEP + INTERRUPTED_PER_FAULT * index + writeIndex
    return {
      ...{ do: 'increment', n, by: n, client: `c${writeIndex}`, region, slot: 0, write: 'local' },
      at: Math.max(0, at - random.exponential(2)),
      process: random.int(0, sites[region]!.processes.length - 1),
    }
  })

/** Added to the step number of an update, to number the update that is concurrent with it. */
const CONCURRENT_OFFSET = 30_000

/** Draws an update of the same field at a random process, at about the same time. */
const drawConcurrentUpdate = (random: Prng, step: OperationStep, sites: ProcessesPlan['sites']): OperationStep => ({
  ...step,
  n: CONCURRENT_OFFSET + step.n,
  at: step.at + random.exponential(1),
  process: random.int(0, sites[step.region]!.processes.length - 1),
})

/** How long other processes may use their cache entries after the owner has died, milliseconds. */
const CACHE_ENTRY_MS = 500

/** The first step number of calls during takeovers. */
const FIRST_TAKEOVER_STEP = 20_001

/** The combinations of faults by which an owner loses its shards. */
const OWNER_FAULTS = {
  directory: [['process-apart', 'process-kill']],
  database: [
    ['process-pause'],
    ['process-cut', 'successors-apart'],
    ['process-apart', 'process-kill'],
    // The owner is cut off, so it cannot notice that the standby may lack its lease.
    ['process-cut', 'storage-failover'],
  ],
} as const satisfies { readonly [storage in SitePlan['storage']]: readonly (readonly ProcessFaultKind[])[] }

/** How long a database is unavailable while its standby takes over, milliseconds. */
const FAILOVER_MS = 100

/**
 * Draws a takeover: the owner of a shard dies, or loses its lease and comes back. Meanwhile, users change a session and
 * read it at all processes. This reveals a stale answer from the former owner, or from a cache entry that came from it.
 */
const drawTakeover = (random: Prng, region: string, { endsAt }: Plan, { sites, leaseMs }: ProcessesPlan): Step[] => {
  if (random.chance(0.3)) return []
  const { storage, processes } = sites[region]!
  const faultMs = 2 * leaseMs + 1_000
  const at = random.between(1_000, Math.max(1_000, endsAt - faultMs))
  const faultStep = (kind: ProcessFaultKind, process?: number): ProcessFaultStep => ({
    ...{ do: 'process-fault', at, fault: kind, region, process, reset: false },
    ms: kind === 'storage-failover' ? FAILOVER_MS : faultMs,
  })
  const ownerFaults = random.pick<readonly ProcessFaultKind[]>(OWNER_FAULTS[storage])
  const regionIndex = Object.keys(sites).indexOf(region)
  let n = FIRST_TAKEOVER_STEP + 100 * regionIndex
  const callStep = (step: Partial<OperationStep> & Pick<OperationStep, 'do' | 'at'>): OperationStep => ({
    ...{ n: n++, client: `t${random.int(0, 3)}`, region, slot: 100 + regionIndex, read: 'local', write: 'local' },
    ...step,
  })
  // The calls fall into the period in which cache entries or the old lease could still cause a stale answer.
  const [from, until] =
    storage === 'directory'
      ? [at, at + 1.5 * CACHE_ENTRY_MS]
      : ownerFaults.includes('storage-failover')
        ? [at + FAILOVER_MS, at + leaseMs]
        : [at + leaseMs, at + faultMs]
  const drawCalls = (count: number, step: Omit<Partial<OperationStep>, 'do'> & Pick<OperationStep, 'do'>) =>
    Array.from({ length: count }, () => callStep({ at: random.between(from, until), ...step }))
  // A process drops its cache entry when it writes, so one process only reads.
  const reader = random.int(0, processes.length - 1)
  return [
    callStep({ do: 'create', at: at - 500 }),
    ...processes.map((_, process) => callStep({ do: 'get', at: at - 100, process })),
    ...ownerFaults.map((kind) => faultStep(kind)),
    // Cuts the reader off from the database, so that it does not learn of the next owner.
    ...(storage === 'database' && random.chance(0.5) ? [faultStep('process-cut', reader)] : []),
    ...processes.flatMap((_, process) =>
      process === reader ? [] : drawCalls(10, { do: 'increment', by: 1, process }),
    ),
    ...processes.flatMap((_, process) => drawCalls(10, { do: 'get', process })),
    ...Object.keys(sites).flatMap((otherRegion) =>
      otherRegion === region ? [] : drawCalls(10, { do: 'get', region: otherRegion, process: 0, read: 'majority' }),
    ),
  ]
}

/** Picks a random subset of the kinds of faults, and draws a few of each. */
const drawFaults = (random: Prng, { endsAt }: Plan, sites: ProcessesPlan['sites']): ProcessFaultStep[] => {
  if (random.chance(0.08)) return []
  const kindProbability = random.pick([0.2, 0.5])
  const faultSteps: ProcessFaultStep[] = []
  for (const fault of PROCESS_FAULTS) {
    if (!random.chance(kindProbability)) continue
    for (let count = random.int(1, 5); count > 0; count--) {
      const region = random.pick(Object.keys(sites))
      faultSteps.push({
        do: 'process-fault',
        at: random.between(500, endsAt),
        fault,
        region,
        process: random.int(0, sites[region]!.processes.length - 1),
        ms: random.pick([100, 1_500, 5_000, 15_000]),
        reset: random.chance(0.5),
      })
    }
  }
  return faultSteps
}
