/**
 * The command `npm run sim`. It runs many worlds (simulated runs, one for each seed) on worker threads. When one breaks
 * a rule of the specification, it shrinks the world's plan of calls and faults, and prints a transcript. The same file
 * is the entry point of the workers.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { performance } from 'node:perf_hooks'
import { parseArgs } from 'node:util'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { describeDetection, tryMutations } from './bugs/mutants.js'
import type { FoundWorld } from './bugs/mutations.js'
import { runPlan } from './run.js'
import { shrink } from './shrink.js'
import { addTotals, emptyTotals, formatProgress, formatTotals, type Totals } from './totals.js'
import type { Step } from './world/plan.js'
import type { RunResult } from './world/result.js'
import { formatSeconds } from './world/trace.js'
import {
  PLANS,
  runUnplanned,
  UNPLANNED_WORLDS,
  type UnplannedWorldKind,
  WORLD_KINDS,
  type WorldKind,
} from './worlds.js'

const USAGE = `Runs the real replicas in simulated worlds, and judges what they did.

  npm run sim                          1,000 worlds from seed 1
  npm run sim -- --seeds 200 --from 7  200 worlds from seed 7
  npm run sim -- --seed 42             one world again, with its transcript
  npm run sim -- --soak                until stopped, from a seed that the time gives

  --seeds N      how many worlds (1000)
  --from N       the first seed (1)
  --seed N       replay one seed: its transcript, its hash, its verdict
  --plan FILE    replay a stored plan; with --seeds, under that many schedules, until one breaks a rule
  --save FILE    store the shrunken plan of the first failure
  --soak         go on until stopped
  --regions      worlds of linked regions (the default)
  --relinks      short worlds in which a region fails during the handshakes of another one
  --clients      worlds with apps in them, whose clients call servers over the network
  --failover     worlds in which a client chooses among silent, unready, partitioned and stale servers
  --processes    worlds whose regions have several processes each, on one directory or database
  --moves        such worlds, whose regions get more shards or another location while they serve
  --logins       worlds of users who log in, get new ids, and end their sessions on other devices
  --logouts      worlds of an identity provider's logouts, while keys, regions and the option subject change
  --events       worlds that deliver events to unreliable sinks
  --links        worlds whose thin links fall behind while users keep writing
  --peers        worlds in which a region deploys, while its peers refuse, stall or have wrong clocks
  --returns      worlds in which a region returns after a stop, an outage or a suspension, and is then overloaded
  --directories  worlds of one real directory, which is opened in every way, and restored
  --jobs N       worlds at one time, each on a thread of its own (the number of cores)
  --keep-going   do not stop at the first failure
  --no-shrink    show a failure as it was found
  --table        print the totals as a Markdown table at the end
  --mutations    try each seeded bug of packages/sim/bugs, and print a table of the rules that notice them
  --help         this

Ends with 0 if no world broke a rule, with 1 if one did, with 2 if the arguments are wrong.
`

type KindFlags = Record<WorldKind | UnplannedWorldKind, { type: 'boolean' }>

const OPTIONS = {
  seeds: { type: 'string' },
  from: { type: 'string' },
  seed: { type: 'string' },
  plan: { type: 'string' },
  save: { type: 'string' },
  soak: { type: 'boolean' },
  ...(Object.fromEntries(WORLD_KINDS.map((kind) => [kind, { type: 'boolean' }])) as KindFlags),
  jobs: { type: 'string' },
  'keep-going': { type: 'boolean' },
  'no-shrink': { type: 'boolean' },
  table: { type: 'boolean' },
  mutations: { type: 'boolean' },
  help: { type: 'boolean' },
} as const

// Simulated users lose edits on purpose, so the product's warnings about that are silenced.
process.removeAllListeners('warning')

class UsageError extends Error {}

const parseCount = (value: string | undefined, name: string, fallback: number): number => {
  if (value === undefined) return fallback
  const number = Number(value)
  if (!Number.isSafeInteger(number) || number < 1) throw new UsageError(`--${name} is ${value}; give an integer from 1`)
  return number
}

/** A worker's report on one world. */
interface WorldReport {
  readonly seed: number
  readonly hasFailed: boolean
  readonly totals: RunResult['totals']
}

/** Runs the mode that the arguments select, and returns the exit code. */
const main = async (): Promise<number> => {
  const { values } = parseArgs({ options: OPTIONS })
  if (values.help) {
    process.stdout.write(USAGE)
    return 0
  }
  const firstSeed = parseCount(values.from, 'from', values.soak ? 1 + (Math.floor(performance.timeOrigin) % 1e9) : 1)
  if (values.mutations) return runMutations(parseCount(values.jobs, 'jobs', availableParallelism()))
  if (values.plan !== undefined) return replayStoredPlan(values.plan, parseCount(values.seeds, 'seeds', 1))
  const unplannedKind = (Object.keys(UNPLANNED_WORLDS) as UnplannedWorldKind[]).find((kind) => values[kind])
  if (unplannedKind)
    return values.seed === undefined
      ? runUnplannedWorlds(unplannedKind, firstSeed, parseCount(values.seeds, 'seeds', 1_000))
      : replayUnplannedWorld(unplannedKind, parseCount(values.seed, 'seed', 1))
  const kind: WorldKind = (Object.keys(PLANS) as WorldKind[]).find((flag) => values[flag]) ?? 'regions'
  const drawPlan = PLANS[kind]
  if (values.seed !== undefined) return printResult(await runPlan(drawPlan(parseCount(values.seed, 'seed', 1))))
  const seedCount = values.soak ? Number.POSITIVE_INFINITY : parseCount(values.seeds, 'seeds', 1_000)
  const jobs = Math.min(parseCount(values.jobs, 'jobs', availableParallelism()), seedCount)
  const totals = emptyTotals()
  const startedAt = performance.now()
  const failedSeeds = await runOnWorkers(
    { from: firstSeed, seeds: seedCount, jobs, kind, keepGoing: values['keep-going'] ?? false },
    totals,
    () => {
      if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${formatProgress(totals, performance.now() - startedAt)}`)
      else if (totals.seeds % 100 === 0)
        process.stderr.write(`${formatProgress(totals, performance.now() - startedAt)}\n`)
    },
  )
  const wallMs = performance.now() - startedAt
  if (process.stderr.isTTY) process.stderr.write('\n')
  process.stdout.write(`${values.table ? formatTotals(totals, wallMs) : formatProgress(totals, wallMs)}\n`)
  if (failedSeeds.length === 0) {
    process.stdout.write('no rule was broken\n')
    return 0
  }
  process.stdout.write(`seeds that broke a rule: ${failedSeeds.sort((a, b) => a - b).join(' ')}\n\n`)
  const shrunkenRun = await explainFailure(kind, failedSeeds[0]!, values['no-shrink'] ?? false)
  if (values.save !== undefined) {
    const foundWorld = { found: '', breaks: shrunkenRun.violations[0]!.rule, bug: '', plan: shrunkenRun.plan }
    writeFileSync(values.save, JSON.stringify(foundWorld satisfies FoundWorld))
  }
  return 1
}

/** A range of seeds, and how to run it. */
interface SeedRange {
  readonly from: number
  /** The number of seeds, beginning with `from`. */
  readonly seeds: number
  /** The number of worker threads. */
  readonly jobs: number
  readonly kind: WorldKind
  /** True to continue after the first failure. */
  readonly keepGoing: boolean
}

/** Runs worlds on several threads, and returns the seeds that failed. */
const runOnWorkers = async (
  { from, seeds, jobs, kind, keepGoing }: SeedRange,
  totals: Totals,
  onProgress: () => void,
): Promise<number[]> => {
  const failedSeeds: number[] = []
  await new Promise<void>((resolve, reject) => {
    // The workers take turns: with three workers, the first runs the seeds `from`, `from + 3`, and so on.
    const workers = Array.from({ length: jobs }, (_, workerIndex) => {
      const worker = new Worker(new URL(import.meta.url), {
        workerData: { first: from + workerIndex, step: jobs, end: from + seeds, kind },
      })
      worker.on('message', (report: WorldReport) => {
        addTotals(totals, report)
        if (report.hasFailed) failedSeeds.push(report.seed)
        // A long hunt names each failure at once, so that it can be replayed meanwhile.
        if (report.hasFailed && keepGoing) process.stderr.write(`\nseed ${report.seed} broke a rule\n`)
        onProgress()
        if (report.hasFailed && !keepGoing) for (const other of workers) void other.terminate()
      })
      worker.on('error', reject)
      return worker
    })
    let runningWorkers = jobs
    for (const worker of workers)
      worker.on('exit', () => {
        if (--runningWorkers === 0) resolve()
      })
  })
  return failedSeeds
}

/** Tries every seeded bug (a deliberate edit of the product), and prints which rule detected it. */
const runMutations = async (jobs: number): Promise<number> => {
  const { table, allCaught } = await tryMutations(jobs, (bug, detection) =>
    process.stderr.write(`${describeDetection(bug, detection)}\n`),
  )
  process.stdout.write(`${table}\n`)
  return allCaught ? 0 : 1
}

/** Runs worlds that draw their steps as they go, and so have no plan to shrink. One thread is enough for them. */
const runUnplannedWorlds = async (kind: UnplannedWorldKind, from: number, seeds: number): Promise<number> => {
  for (let seed = from; seed < from + seeds; seed++) {
    const { violations } = await runUnplanned(kind, seed)
    if (violations.length > 0) return replayUnplannedWorld(kind, seed)
    if ((seed - from + 1) % 100 === 0) process.stderr.write(`${seed - from + 1} worlds of ${kind}\n`)
  }
  process.stdout.write(`${seeds} worlds of ${kind}: no rule was broken\n`)
  return 0
}

const replayUnplannedWorld = async (kind: UnplannedWorldKind, seed: number): Promise<number> => {
  const { violations, transcript } = await runUnplanned(kind, seed)
  process.stdout.write(`${transcript.join('\n')}\n\n`)
  process.stdout.write(violations.length === 0 ? 'no rule was broken\n' : `${formatViolations({ violations })}\n`)
  if (violations.length > 0) process.stdout.write(`replay: npm run sim -- --${kind} --seed ${seed}\n`)
  return violations.length === 0 ? 0 : 1
}

/** Replays a stored plan with up to `schedules` seeds, until one fails. A seed changes the timing, not the steps. */
const replayStoredPlan = async (file: string, schedules: number): Promise<number> => {
  const { plan } = JSON.parse(readFileSync(file, 'utf8')) as FoundWorld
  let result = await runPlan(plan)
  for (let attempt = 1; attempt < schedules && result.violations.length === 0; attempt++)
    result = await runPlan({ ...plan, seed: plan.seed + attempt })
  return printResult(result)
}

/** Prints the transcript and violations of a run, and returns the exit code. */
const printResult = (result: RunResult): number => {
  process.stdout.write(`${result.transcript.join('\n')}\n\ntrace ${result.hash}\n`)
  process.stdout.write(result.violations.length === 0 ? 'no rule was broken\n' : `${formatViolations(result)}\n`)
  return result.violations.length === 0 ? 0 : 1
}

/** Reruns and shrinks a failing plan, and prints its steps, transcript and violations. */
const explainFailure = async (kind: WorldKind, seed: number, skipShrinking: boolean): Promise<RunResult> => {
  const fullRun = await runPlan(PLANS[kind](seed))
  process.stdout.write(
    `seed ${seed}: ${fullRun.plan.faults.join(' ') || 'no faults'}\n${formatViolations(fullRun)}\n\n`,
  )
  const onProgress = (runs: number, steps: number) => {
    if (process.stderr.isTTY) process.stderr.write(`\r\x1b[Kshrinking: ${runs} worlds tried, ${steps} steps`)
  }
  const result = skipShrinking ? fullRun : await shrink(fullRun, { maxRuns: 400, progress: onProgress })
  if (process.stderr.isTTY) process.stderr.write('\r\x1b[K')
  process.stdout.write(`schedule, ${result.plan.steps.length} of ${fullRun.plan.steps.length} steps:\n`)
  for (const step of result.plan.steps) process.stdout.write(`  ${formatStep(step)}\n`)
  process.stdout.write(`\ntranscript:\n${result.transcript.join('\n')}\n\n${formatViolations(result)}\n`)
  process.stdout.write(
    `\nreplay the whole of it: npm run sim -- ${kind === 'regions' ? '' : `--${kind} `}--seed ${seed}\n`,
  )
  return result
}

const formatViolations = ({ violations }: Pick<RunResult, 'violations'>): string =>
  violations
    .slice(0, 5)
    .map(({ rule, what }) => `[${rule}] ${what}`)
    .join('\n') + (violations.length > 5 ? `\nand ${violations.length - 5} more` : '')

const formatStep = ({ at, do: kind, ...rest }: Step): string => `${formatSeconds(at)} ${kind} ${JSON.stringify(rest)}`

if (isMainThread) {
  process.exitCode = await main().catch((error: unknown) => {
    const exitCode =
      error instanceof UsageError || String((error as { code?: unknown }).code).startsWith('ERR_PARSE_ARGS') ? 2 : 1
    process.stderr.write(
      `${exitCode === 2 ? (error as Error).message : (error as Error).stack}\n${exitCode === 2 ? `\n${USAGE}` : ''}`,
    )
    return exitCode
  })
} else {
  const { first, step: stride, end, kind } = workerData as { first: number; step: number; end: number; kind: WorldKind }
  for (let seed = first; seed < end; seed += stride) {
    const { violations, totals } = await runPlan(PLANS[kind](seed))
    parentPort!.postMessage({ seed, hasFailed: violations.length > 0, totals } satisfies WorldReport)
  }
}
