/**
 * Adds tests of generations to a random plan (the script of a simulated run). A generation is a counter in a file
 * that changes with a session. Processes that share a directory read it to validate their cache entry.
 *
 * In each *episode* drawn here, one reader is cut off while the others write, so that a stale cache entry would show.
 * Stored plans and bug names call generations `marks`.
 */

import { Prng } from '../machine/prng.js'
import type { OperationStep, Plan, Step } from '../world/plan.js'
import type { ProcessFaultKind, ProcessFaultStep, SitePlan } from './plan.js'

type OwnerFaults = readonly ProcessFaultKind[]

/** The combinations of faults that may hit the owner of a shard while the reader is cut off. */
const OWNER_FAULTS: readonly OwnerFaults[] = [
  [],
  ['process-kill'],
  ['process-close'],
  ['marks-delete', 'process-kill'],
  ['marks-full'],
  ['marks-broken'],
  ['marks-broken', 'process-close'],
]
/** Only generations invalidate a cache entry if the owner dies between a commit and its answer (ADR 26). */
const CRASH_BEFORE_GENERATION: OwnerFaults = ['marks-crash']

/** The duration of one episode, and that of its faults, in milliseconds. */
const EPISODE_MS = 3_000
const FAULT_MS = 1_000
/** The first step number and the first session slot of the episodes. */
const FIRST_STEP = 50_001
const FIRST_SLOT = 300

/**
 * Returns the plan with episodes for each directory. In some directories, some or all processes have no file of
 * generations.
 */
export const withGenerations = (plan: Plan): Plan => {
  const random = new Prng(`marks of processes ${plan.seed}`)
  const sites = { ...plan.processes!.sites }
  const steps = [...plan.steps]
  for (const [index, [region, site]] of Object.entries(sites).entries()) {
    if (site.storage !== 'directory') continue
    const generationProbability = random.pick([1, 1, 0.7, 0.5, 0])
    const processes = site.processes.map((process) => ({ ...process, hasMarks: random.chance(generationProbability) }))
    sites[region] = { ...site, processes }
    const episodeFaults =
      generationProbability === 1 && random.chance(0.4)
        ? [CRASH_BEFORE_GENERATION, CRASH_BEFORE_GENERATION]
        : [random.pick(OWNER_FAULTS), random.pick(OWNER_FAULTS)]
    const at = random.between(1_500, Math.max(1_500, plan.endsAt - 2 * EPISODE_MS))
    steps.push(...drawEpisodes(random, { region, site, at, firstEpisode: 2 * index }, episodeFaults))
  }
  return { ...plan, processes: { ...plan.processes!, sites }, steps: steps.sort((a, b) => a.at - b.at) }
}

interface EpisodeSetting {
  readonly region: string
  readonly site: SitePlan
  readonly at: number
  /** The number of the first episode within the plan. */
  readonly firstEpisode: number
}

/** All processes read a session. Then one is cut off and keeps reading, while the others change the session. */
const drawEpisodes = (
  random: Prng,
  { region, site, at: start, firstEpisode }: EpisodeSetting,
  episodeFaults: readonly OwnerFaults[],
): Step[] =>
  episodeFaults.flatMap((ownerFaults, index) => {
    const at = start + index * EPISODE_MS
    const episode = firstEpisode + index
    const allProcesses = site.processes.map((_, process) => process)
    const reader = random.pick(allProcesses)
    const writers = allProcesses.filter((process) => process !== reader)
    let n = FIRST_STEP + 100 * episode
    const callStep = (kind: OperationStep['do'], afterMs: number, process: number): OperationStep => ({
      ...{ do: kind, at: at + afterMs, n: n++, client: `m${process}`, region, slot: FIRST_SLOT + episode, process },
      ...{ read: 'local', write: 'local', ...(kind === 'increment' && { by: 1 }) },
    })
    const faultStep = (kind: ProcessFaultKind, process?: number): ProcessFaultStep => ({
      ...{ do: 'process-fault', at, fault: kind, region, process, ms: FAULT_MS, reset: false },
    })
    const writeTimes = Array.from({ length: 8 }, () => random.between(1, 400))
    return [
      callStep('create', -700, random.pick(allProcesses)),
      // The first read connects to the owner, and the second one fills the cache.
      ...allProcesses.flatMap((process) => [callStep('get', -500, process), callStep('get', -300, process)]),
      // The owner pushes these writes to the cache entries.
      callStep('add', -250, random.pick(writers)),
      callStep('increment', -200, random.pick(writers)),
      callStep('get', -150, reader),
      faultStep('process-apart', reader),
      ...ownerFaults.map((kind) => faultStep(kind)),
      ...writeTimes.map((ms) => callStep('increment', ms, random.pick(writers))),
      ...writeTimes.flatMap((ms) => [
        callStep('get', ms + random.exponential(5), reader),
        callStep('get', ms + 60, reader),
        // By now, the cache entry has expired.
        callStep('get', ms + 550, reader),
      ]),
      ...writeTimes.map((ms) => callStep('get', ms + 30, random.pick(writers))),
    ]
  })

const LOST_GENERATIONS: OwnerFaults = ['marks-delete', 'process-kill']

/** For each seeded bug, the faults that expose it. */
const EPISODES_BY_BUG: { readonly [bug: string]: OwnerFaults } = {
  'mark-after-the-answer': [],
  'keep-the-marks-of-a-dead-owner': CRASH_BEFORE_GENERATION,
  'hand-over-without-new-marks': ['process-close'],
  'trust-marks-that-were-deleted': LOST_GENERATIONS,
  'answer-without-a-mark': ['marks-broken'],
  'forget-copies-of-the-former-owner': LOST_GENERATIONS,
  'answer-before-copies-are-dropped': LOST_GENERATIONS,
  'keep-copies-without-the-owner': LOST_GENERATIONS,
}

export const AIMED_AT_GENERATIONS: readonly string[] = Object.keys(EPISODES_BY_BUG)

/**
 * Returns a plan that targets one seeded bug: directories with four processes, and only the episodes that expose it.
 */
export const aimedAtGenerations = (bug: string, plan: Plan): Plan => {
  const random = new Prng(`aim at marks ${plan.seed}`)
  const ownerFaults = EPISODES_BY_BUG[bug]!
  const { sites: drawnSites, leaseMs } = plan.processes!
  const sites = Object.entries(drawnSites).map(([region, site]): [string, SitePlan] => {
    const { clock, drift } = site.processes[0]!
    const processes = Array.from({ length: 4 }, () => ({ clock, drift, hasMarks: true }))
    return [region, { ...site, storage: 'directory', processes }]
  })
  const steps = sites.flatMap(([region, site], index) =>
    drawEpisodes(random, { region, site, at: 2_000, firstEpisode: 4 * index }, [
      ownerFaults,
      ownerFaults,
      ownerFaults,
      ownerFaults,
    ]),
  )
  return {
    ...plan,
    processes: { sites: Object.fromEntries(sites), shards: 1, leaseMs, nearMs: 0.1, expires: false },
    steps: steps.sort((a, b) => a.at - b.at),
    endsAt: 2_000 + 4 * EPISODE_MS,
  }
}
