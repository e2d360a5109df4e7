/** Generates the plan of a round from a seed, before anything runs: which faults happen, where and when. */

import type { Level } from '@sojourn/client'
import { DEFAULT_WEIGHTS, drawWeights, LIMITS, type OperationWeights, Prng } from '@sojourn/sim'
import { REGIONS, type RegionName, USERS } from '../wires.js'

export const FAULTS = [
  'cut',
  'flap',
  'stall',
  'swallow',
  'delay',
  'slow',
  'half-open',
  'stop',
  'kill',
  'terminate',
  'empty',
  'restore',
  'fill',
  'clock',
] as const
export type FaultKind = (typeof FAULTS)[number]

/** A description of each fault for people. */
export const FAULT_DESCRIPTIONS: { readonly [kind in FaultKind]: string } = {
  cut: 'connections are reset, and new ones are refused',
  flap: 'the same, repeatedly',
  stall: 'data in one or both directions is not read, and fills the sockets',
  swallow: 'data in one or both directions is discarded, and the connections stay open',
  delay: 'data arrives late, in order',
  slow: 'only a few bytes per millisecond arrive',
  'half-open': 'one end of each connection is closed without notice to the other',
  stop: 'the process is stopped (SIGSTOP), and continues later (SIGCONT)',
  kill: 'the process is killed (SIGKILL) and started again',
  terminate: 'the process is told to end (SIGTERM) and started again',
  empty: 'the process is killed and started again with an empty directory',
  restore: 'the process is killed and started again with an older backup of its directory',
  fill: 'the file system of one region is full, or almost full',
  clock: 'the wall clock of one region is wrong by an hour or by two days, in either direction',
}

export interface FaultStep {
  /** Milliseconds since the start of the round. */
  readonly at: number
  readonly fault: FaultKind
  readonly region: RegionName
  /** The duration in milliseconds. */
  readonly ms: number
  /** The affected directions, `from>to`, between regions or between users and a region. */
  readonly ways?: readonly string[]
  /**
   * `delay`: milliseconds. `slow`: bytes per millisecond. `flap`: half a period in milliseconds. `clock`: the offset in
   * milliseconds. `restore`: milliseconds between backup and restoring. `fill`: the bytes to leave.
   */
  readonly amount?: number
  /** For `restore`: true if the copied process was killed, not stopped. */
  readonly isHard?: boolean
}

export interface UserPlan {
  /** The number of users in each region that stay there. */
  readonly settled: number
  /** The number of users that switch to the next region if theirs is offline. */
  readonly roaming: number
  /** The number of sessions that they share at any time. */
  readonly slots: number
  /** Additional, constant bytes of a new session. More bytes make files fill up and compact sooner. */
  readonly padBytes: number
  /** The number of concurrent calls of a user. */
  readonly burst: number
  readonly weights: OperationWeights
  readonly levels: { readonly [level in Level & string]: number }
}

/** Settings of `sojourn serve`, by path. */
export type Settings = { readonly [path: string]: string }

export interface RoundPlan {
  readonly seed: number
  readonly round: number
  /** The duration of the faults, milliseconds. */
  readonly ms: number
  /** Valid from the next start of each region. */
  readonly settings: { readonly [region in RegionName]: Settings }
  readonly users: UserPlan
  readonly faults: readonly FaultKind[]
  readonly steps: readonly FaultStep[]
}

/** The time that a record is kept after its deadline, in all regions and rounds, milliseconds. */
export const PURGE_GRACE_MS = 5_000
export const IDLE_MS = 10 * 60_000
export const MAX_LIFETIME_MS = 60 * 60_000
/** The limit for differences between clocks, milliseconds. */
export const MAX_CLOCK_SKEW_MS = 5_000

/** Faults that destroy data on a disk. Two in a row could destroy everything. */
const LOSING: ReadonlySet<FaultKind> = new Set(['empty', 'restore'])

/** The durations of faults, milliseconds. They are longer for faults that are noticed late. */
const USUALLY_LASTING = [300, 2_000, 6_000, 12_000]
const LASTING: { readonly [kind in FaultKind]?: readonly number[] } = {
  'half-open': [6_000, 9_000],
  fill: [6_000, 12_000, 20_000],
  clock: [8_000, 15_000, 30_000],
}

/** The region with the small file system. */
export const smallRegionOf = (seed: number): RegionName => new Prng(`small ${seed}`).pick(REGIONS)

/** Creates the round of a seed. The same seed and faults always give the same plan. */
export const planOf = (seed: number, round: number, allowed: readonly FaultKind[] = FAULTS): RoundPlan => {
  const random = new Prng(`nemesis ${seed} ${round}`)
  const ms = round === 1 ? 45_000 : random.pick([45_000, 45_000, 60_000, 90_000])
  const faults = drawFaults(random.fork('faults'), allowed)
  return {
    seed,
    round,
    ms,
    settings: drawSettings(random.fork('settings')),
    users: drawUsers(random.fork('users')),
    faults,
    steps: faults.flatMap((fault) => drawSteps(random.fork(fault), fault, ms, seed)).sort((a, b) => a.at - b.at),
  }
}

/** Draws some kinds only, because faults that are always present hide each other. */
const drawFaults = (random: Prng, allowed: readonly FaultKind[]): FaultKind[] => {
  const density = random.pick([0.25, 0.4, 0.6])
  // The draw of a kind does not depend on the other allowed kinds.
  const drawn = FAULTS.filter(() => random.chance(density)).filter((fault) => allowed.includes(fault))
  return drawn.length > 0 ? drawn : random.shuffled(allowed).slice(0, 1)
}

const drawSteps = (random: Prng, fault: FaultKind, roundMs: number, seed: number): FaultStep[] =>
  Array.from({ length: LOSING.has(fault) || fault === 'clock' ? 1 : random.int(1, 3) }, () => {
    const region = fault === 'fill' ? smallRegionOf(seed) : random.pick(REGIONS)
    return {
      at: Math.round(random.between(2_000, roundMs * 0.75)),
      fault,
      region,
      ms: Math.round(random.pick(LASTING[fault] ?? USUALLY_LASTING) * random.between(0.8, 1.2)),
      ...drawDetails(random, fault, region),
    }
  })

const drawDetails = (random: Prng, fault: FaultKind, region: RegionName): Partial<FaultStep> => {
  switch (fault) {
    case 'cut':
      return { ways: bothWays(drawWays(random, region)) }
    case 'flap':
      return { ways: bothWays(drawWays(random, region)), amount: random.pick([200, 1_000, 3_000]) }
    case 'stall':
    case 'swallow':
    case 'half-open':
      return { ways: drawWays(random, region) }
    case 'delay':
      return { ways: drawWays(random, region), amount: random.pick([20, 200, 1_500]) }
    case 'slow':
      return { ways: drawWays(random, region), amount: random.pick([0.2, 2, 20]) }
    case 'restore':
      return { amount: Math.round(random.between(2_000, 12_000)), isHard: random.chance(0.5) }
    case 'clock':
      return { amount: random.pick([1, -1, 48, -48]) * 3_600_000 }
    case 'fill':
      return { amount: random.pick([0, 64 * 1024, 1024 * 1024]) }
    default:
      return {}
  }
}

/**
 * Affects one region, a pair, a single direction, everybody, or the users of a region, mostly in the direction of the
 * answers.
 */
const drawWays = (random: Prng, region: RegionName): string[] => {
  const others = REGIONS.filter((name) => name !== region)
  const other = random.pick(others)
  switch (random.weighted({ alone: 3, pair: 2, direction: 3, all: 1, users: 2, fromUsers: 1, toUsers: 3 })) {
    case 'alone':
      return bothWays(others.map((name) => `${region}>${name}`))
    case 'pair':
      return bothWays([`${region}>${other}`])
    case 'direction':
      return [`${region}>${other}`]
    case 'all':
      return REGIONS.flatMap((from) => REGIONS.filter((to) => to !== from).map((to) => `${from}>${to}`))
    case 'users':
      return bothWays([`${USERS}>${region}`])
    case 'fromUsers':
      return [`${USERS}>${region}`]
    default:
      return [`${region}>${USERS}`]
  }
}

export const bothWays = (ways: readonly string[]): string[] => [
  ...new Set(ways.flatMap((way) => [way, way.split('>').reverse().join('>')])),
]

/** Sessions are created and ended more often than in the simulator. */
const WEIGHTS: OperationWeights = { ...DEFAULT_WEIGHTS, create: 12, end: 5 }

const drawUsers = (random: Prng): UserPlan => ({
  settled: random.int(2, 5),
  roaming: random.int(0, 2),
  slots: random.pick([3, 8, 16]),
  padBytes: random.pick([0, 0, 2_000, 8_000]),
  burst: random.pick([1, 1, 3]),
  weights: drawWeights(random, WEIGHTS),
  levels: random.pick([
    { local: 1, majority: 0, all: 0 },
    { local: 0, majority: 1, all: 0 },
    { local: 3, majority: 3, all: 1 },
    { local: 3, majority: 3, all: 1 },
  ]),
})

const drawSettings = (random: Prng): { readonly [region in RegionName]: Settings } =>
  Object.fromEntries(REGIONS.map((region) => [region, drawRegion(random)])) as Record<RegionName, Settings>

const drawRegion = (random: Prng): Settings => {
  const limits = {
    ...LIMITS,
    maxRecentCommits: random.pick([1, 20, 1_000]),
    maxCacheEntries: random.pick([3, 100, 1_000]),
    targetFrameBytes: random.pick([1_000, 16 * 1024]),
  }
  return {
    fsync: random.pick(['always', 'everysec', 'never']),
    purgeGrace: `${PURGE_GRACE_MS}ms`,
    maxClockSkew: `${MAX_CLOCK_SKEW_MS}ms`,
    'session.idleTimeout': `${IDLE_MS}ms`,
    'session.maxLifetime': `${MAX_LIFETIME_MS}ms`,
    'links.heartbeat': random.pick(['200ms', '1s']),
    'links.timeout': random.pick(['2s', '5s']),
    'links.maxReconnectDelay': random.pick(['500ms', '2s']),
    // Mostly rare, so that digests do not hide errors by repairing them.
    'links.digestInterval': random.pick(['1s', '1h', '1h']),
    readyPeerWait: random.pick(['500ms', '5s']),
    shutdownTimeout: '5s',
    ...Object.fromEntries(Object.entries(limits).map(([name, value]) => [`limits.${name}`, String(value)])),
  }
}

/** Formats one line of a schedule. */
export const showStep = ({ at, fault, region, ms, ways, amount, isHard }: FaultStep): string =>
  [
    `${(at / 1_000).toFixed(1).padStart(6)} s  ${fault}`,
    ways === undefined ? region : ways.join(' '),
    amount === undefined ? '' : fault === 'clock' ? `${amount / 3_600_000} h` : `(${amount})`,
    isHard ? 'after a kill' : '',
    `for ${(ms / 1_000).toFixed(1)} s`,
  ]
    .filter(Boolean)
    .join(' ')
