/**
 * Draws a random plan (the regions, calls and faults of one simulated run) from a seed. This is swarm testing: each
 * plan enables only a random subset of faults and draws its own limits, so that rare combinations get exercised. The
 * order of the draws matters, because changing it changes the plan of every seed.
 */
import { withArrays } from '../arrays/swarm.js'
import type { DiskSpeed } from '../machine/disk.js'
import type { Wire } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { withRestarts } from '../regions/restarts.js'
import {
  FAULTS,
  type FaultKind,
  type FaultStep,
  MAX_CLOCK_ERROR_MS,
  type OperationStep,
  type Plan,
  type PlannedOptions,
  type Step,
} from './plan.js'
import { DEFAULT_WEIGHTS, drawLevels, drawWeights } from './workload.js'
import { LIMITS } from './world.js'

/** The names of regions. Most worlds use the first three. */
const REGION_NAMES = ['ap', 'eu', 'us', 'sa', 'af'] as const

/** Faults that lose data. They are rare enough for most worlds to have none. */
const LOSSY_FAULTS: ReadonlySet<FaultKind> = new Set(['power', 'wipe', 'restore', 'rot', 'old-row', 'membership'])

/** Returns the full plan for regions with one process each: the base plan plus array edits. Same seed, same plan. */
export const planOf = (seed: number): Plan => withArrays(regionPlanOf(seed))

/** The size of a world, for plans that do not leave it to chance. */
interface WorldSize {
  readonly regionCount: number
  readonly endsAt: number
  readonly settings: SharedSettings
}

/** Draws the base plan, which `planOf` and the plans with clients, processes or moves extend. */
export const regionPlanOf = (seed: number, size?: WorldSize): Plan => {
  const random = new Prng(`plan ${seed}`)
  const regionCount = size?.regionCount ?? random.weighted({ 2: 1, 3: 8, 5: 1 })
  const regions = REGION_NAMES.slice(0, Number(regionCount))
  const faults = drawFaultKinds(random)
  const endsAt = size?.endsAt ?? random.pick([20_000, 60_000, 60_000, 180_000, 600_000])
  const settings = size?.settings ?? drawSharedSettings(random)
  const plan: Plan = {
    seed,
    regions,
    options: Object.fromEntries(regions.map((name) => [name, drawOptions(random, settings, regions.length)])),
    wires: drawWires(random, regions),
    disks: Object.fromEntries(regions.map((name) => [name, drawDisk(random)])),
    clocks: Object.fromEntries(
      regions.map((name) => [name, random.chance(0.5) ? random.between(-1, 1) * MAX_CLOCK_ERROR_MS * 0.5 : 0]),
    ),
    faults,
    steps: [],
    endsAt,
  }
  const steps: Step[] = [...drawOperations(random, regions, settings, endsAt), ...drawFaultSteps(random, plan)]
  return withRestarts({ ...plan, steps: steps.sort((a, b) => a.at - b.at) })
}

const drawFaultKinds = (random: Prng): FaultKind[] => {
  if (random.chance(0.08)) return []
  const kindProbability = random.pick([0.1, 0.25, 0.4])
  const mayLoseData = random.chance(0.35)
  return FAULTS.filter(
    (kind) => kind !== 'rollback' && random.chance(kindProbability) && (mayLoseData || !LOSSY_FAULTS.has(kind)),
  )
}

/** The settings that all regions of a world have in common. */
interface SharedSettings {
  readonly idleMs: number
  readonly lifeMs: number
  readonly purgeGraceMs: number
}

const drawSharedSettings = (random: Prng): SharedSettings => ({
  idleMs: random.pick([8_000, 30_000, 120_000]),
  lifeMs: random.pick([60_000, 300_000, 600_000]),
  // A grace period shorter than the clock error would be a misconfiguration, under which the guarantees do not hold.
  purgeGraceMs: random.pick([5_000, 15_000, 60_000]),
})

const drawOptions = (
  random: Prng,
  { idleMs, lifeMs, purgeGraceMs }: SharedSettings,
  regionCount: number,
): PlannedOptions => ({
  fsync: random.weighted({ always: 1, everysec: 2, never: 1 }),
  purgeGrace: purgeGraceMs,
  session: { idleTimeout: Math.min(idleMs, lifeMs), maxLifetime: lifeMs },
  consistency: { timeout: 1_000 },
  links: {
    heartbeat: random.pick([500, 1_000, 2_000]),
    timeout: random.pick([3_000, 5_000]),
    maxReconnectDelay: random.pick([500, 2_000]),
    digestInterval: random.pick([1_000, 5_000, 3_600_000]),
  },
  limits: {
    ...LIMITS,
    // Sessions are small here, so only with these limits are their rows split, and swept after a few writes.
    ...(random.fork('bodies').chance(0.5) && { minBodyBytes: 100, minSweepBytes: 1 }),
    maxRecentCommits: random.pick([1, 5, 20, 1_000]),
    maxCacheEntries: random.pick([1, 3, 1_000]),
    checkpointBytes: random.pick([500, 4_000, 64 * 1024]),
    checkpointRows: random.pick([1, 4, 512]),
    targetFrameBytes: random.pick([200, 1_000, 16 * 1024]),
    maxPendingFrames: random.pick([8, 64, 1_024]),
    // A small limit makes regions forget feeds, and each forgotten feed costs a longer catch-up.
    maxVectorFeeds: random.pick([regionCount * 2, 16, 64]),
  },
})

const drawWires = (random: Prng, regions: readonly string[]): Record<string, Wire> => {
  const meanLatencyMs = random.pick([0.5, 5, 40])
  const meanJitterMs = random.pick([0, 1, 20])
  const wires: Record<string, Wire> = {}
  for (const direction of allDirectionsAmong(regions))
    wires[direction] = {
      latencyMs: random.between(0.2, 2) * meanLatencyMs,
      jitterMs: random.between(0, 2) * meanJitterMs,
      bytesPerMs: random.pick([200, 12_000, 12_000]),
      loss: 0,
      duplication: 0,
    }
  return wires
}

const drawDisk = (random: Prng): DiskSpeed =>
  random.pick([
    { writeMs: 0.1, syncMs: 0.5, appendMs: 0 },
    { writeMs: 1, syncMs: 5, appendMs: 0 },
    { writeMs: 1, syncMs: 5, appendMs: 1 },
    { writeMs: 5, syncMs: 30, appendMs: 5 },
  ])

/** Returns both directions between every two regions, each written `from>to`. A fault step calls them `ways`. */
const allDirectionsAmong = (regions: readonly string[]): string[] =>
  regions.flatMap((from) => regions.filter((to) => to !== from).map((to) => `${from}>${to}`))

/**
 * Draws the calls of users. Steps name their session by a numbered slot, so the first calls create a session in each.
 */
const drawOperations = (
  random: Prng,
  regions: readonly string[],
  settings: SharedSettings,
  endsAt: number,
): OperationStep[] => {
  const operationWeights = drawWeights(random, DEFAULT_WEIGHTS)
  const levelWeights = drawLevels(random)
  const userCount = random.int(2, 8)
  const slotCount = random.pick([1, 3, 12])
  const roamingProbability = random.pick([0, 0.1, 1])
  const stepCount = random.int(40, 250)
  // Many simultaneous calls reveal races.
  const burstSize = random.pick([1, 1, 4, 12])
  const regionByUser = Array.from({ length: userCount }, () => random.pick(regions))
  const drawnSteps: OperationStep[] = []
  let at = 300
  for (let stepNumber = 1; stepNumber <= stepCount; stepNumber++) {
    // Time advances only between bursts, by a random gap that spreads all steps over the run.
    if (stepNumber % burstSize === 0) at += random.exponential((endsAt * burstSize) / (stepCount + 1))
    if (at >= endsAt) break
    const user = random.int(0, userCount - 1)
    if (random.chance(roamingProbability)) regionByUser[user] = random.pick(regions)
    const kind = stepNumber <= slotCount ? 'create' : random.weighted(operationWeights)
    drawnSteps.push({
      do: kind,
      at: at + random.between(0, 5),
      // Written values contain this step number, which makes each of them unique.
      n: stepNumber,
      client: `c${user}`,
      region: regionByUser[user]!,
      slot: stepNumber <= slotCount ? stepNumber - 1 : random.int(0, slotCount - 1),
      read: random.weighted(levelWeights),
      write: random.weighted(levelWeights),
      ...(random.chance(0.2) && { timeoutMs: random.pick([50, 5_000]) }),
      ...((kind === 'set' || kind === 'save') && { field: `f${random.int(0, 2)}` }),
      ...(kind === 'increment' && { by: random.int(1, 9) }),
      ...(kind === 'create' && random.chance(0.15) && { ownId: true }),
      ...(kind === 'create' && random.chance(0.2) && { idleMs: random.int(2_000, settings.idleMs) }),
      ...(kind === 'create' && random.chance(0.1) && { lifeMs: random.int(5_000, settings.lifeMs) }),
    })
    const drawnStep = drawnSteps.at(-1)!
    // Lets another region create a session with the same id at about the same time.
    if (drawnStep.ownId)
      drawnSteps.push({
        ...drawnStep,
        n: stepCount + stepNumber,
        region: random.pick(regions),
        at: drawnStep.at + random.between(0, 50),
      })
  }
  return drawnSteps
}

const drawFaultSteps = (random: Prng, { regions, faults, endsAt }: Plan): FaultStep[] => {
  const drawnSteps: FaultStep[] = []
  for (const fault of faults) {
    const occurrences = LOSSY_FAULTS.has(fault) ? random.int(1, 2) : random.int(1, 4)
    for (let i = 0; i < occurrences; i++) {
      const at = random.between(500, endsAt)
      const region = random.pick(regions)
      const ms = random.pick([300, 3_000, 15_000, endsAt / 3])
      drawnSteps.push({ do: 'fault', at, fault, region, ms, ...drawDetails(random, fault, region, regions) })
    }
  }
  return drawnSteps
}

/**
 * Draws the parameters that are specific to a kind of fault. `ways` are the affected directions. The unit of `amount`
 * depends on the fault, such as milliseconds (`spike`), a probability (`loss`) or calls (`crash-in-call`).
 */
const drawDetails = (
  random: Prng,
  fault: FaultKind,
  region: string,
  regions: readonly string[],
): Partial<FaultStep> => {
  const directions = allDirectionsAmong(regions)
  const directionsOfRegion = directions.filter((direction) => direction.split('>').includes(region))
  const reset = random.chance(0.5)
  switch (fault) {
    case 'partition':
      return { ways: drawPartition(random, region, regions), reset }
    case 'one-way':
      return { ways: [random.pick(directions)] }
    case 'flapping':
      return { ways: directionsOfRegion, reset, amount: random.pick([200, 1_000, 4_000]) }
    case 'swizzle':
      return { ways: directions }
    case 'disconnect':
      return { ways: [random.pick(directionsOfRegion)], ms: 0 }
    case 'slow-reader':
      return { ways: [random.pick(directions)], amount: random.pick([0.2, 2, 20]) }
    case 'spike':
      return { ways: random.chance(0.5) ? directionsOfRegion : directions, amount: random.pick([50, 500, 3_000]) }
    case 'loss':
    case 'duplication':
      return { ways: directions, amount: random.pick([0.01, 0.1, 0.5]) }
    case 'crash-in-call':
      return { amount: random.int(1, 60) }
    case 'reconfigure':
      return { amount: random.int(0, 1_000) }
    case 'clock-step':
      return { amount: random.between(-1, 1) * MAX_CLOCK_ERROR_MS, ms: 0 }
    case 'clock-drift':
      return { amount: random.pick([-0.01, -0.001, 0.001, 0.01]) }
    case 'clock-strobe':
      return { amount: random.between(10, MAX_CLOCK_ERROR_MS * 0.9), ms: 2_000 }
    case 'disk-full':
      return { amount: random.int(0, 2) }
    case 'disk-stall':
      return { ms: random.pick([200, 2_000, 8_000]) }
    case 'rot':
      return { amount: random.int(0, 3), ms: 0 }
    case 'old-row':
    case 'fence':
      return { ms: 0 }
    case 'restore':
      return { amount: random.pick([300, 3_000]) }
    default:
      return {}
  }
}

/**
 * Returns the directions that a partition blocks. Its shape is one of:
 * - `alone`: `region` is cut off from all others.
 * - `halves`: two random halves are cut off from each other.
 * - `pair`: `region` cannot reach one other region.
 * - `bridge`: all regions can reach only `region`.
 * - `ring`: each region can reach only its two neighbors.
 */
const drawPartition = (random: Prng, region: string, regions: readonly string[]): string[] => {
  const shapes = ['alone', 'halves', 'pair', 'bridge'] as const
  const shape = random.pick(regions.length > 3 ? ([...shapes, 'ring'] as const) : shapes)
  const directions = allDirectionsAmong(regions)
  const directionsWhere = (isBlocked: (a: string, b: string) => boolean) =>
    directions.filter((direction) => {
      const [a, b] = direction.split('>') as [string, string]
      return isBlocked(a, b)
    })
  if (shape === 'alone') return directionsWhere((a, b) => a === region || b === region)
  if (shape === 'ring') {
    const ring = random.shuffled(regions)
    const distance = (a: string, b: string) => Math.abs(ring.indexOf(a) - ring.indexOf(b))
    return directionsWhere((a, b) => distance(a, b) !== 1 && distance(a, b) !== ring.length - 1)
  }
  if (shape === 'bridge') return directionsWhere((a, b) => a !== region && b !== region)
  if (shape === 'pair') {
    const other = random.pick(regions.filter((name) => name !== region))
    return directionsWhere((a, b) => (a === region && b === other) || (a === other && b === region))
  }
  const half = new Set(random.shuffled(regions).slice(0, Math.ceil(regions.length / 2)))
  return directionsWhere((a, b) => half.has(a) !== half.has(b))
}
