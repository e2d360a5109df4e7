/**
 * Mutation testing of the simulator: runs the product with one seeded (deliberate) bug at a time, each in a child
 * process, and reports whether a simulated run detects it.
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { recordLastSeed } from './last-seeds.js'
import { ALL_MUTATIONS, type SeededBug } from './mutations.js'

/** A violation that a seeded bug caused, and the seed of that run. `what` is the violation's message. */
export interface Detection {
  readonly seed: number
  readonly rule: string
  readonly what: string
}

/** Bugs replace compiled files, so the child process runs from `dist`, even if this file runs from source. */
const compiledUrlOf = (name: string) => new URL(`../../dist/bugs/${name}`, import.meta.url)

/** The URL to preload with `--import`, for the bug that `SOJOURN_SIM_MUTATION` names. */
export const MUTATION_LOADER = compiledUrlOf('mutation-loader.js').href

/**
 * Runs the product with one bug. Returns the first violation of the bug's rule, otherwise the first of another rule,
 * and undefined if none occurs within the bug's seeds. With UPDATE_SEEDS=1, it records the seed that caught the bug.
 */
export const tryMutation = async (bug: SeededBug): Promise<Detection | undefined> => {
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--import', MUTATION_LOADER, fileURLToPath(compiledUrlOf('mutant.js'))],
    { env: { ...process.env, SOJOURN_SIM_MUTATION: bug.name }, maxBuffer: 64 * 1024 * 1024 },
  )
  const detection = (JSON.parse(stdout.trim().split('\n').at(-1)!) as Detection | null) ?? undefined
  if (process.env.UPDATE_SEEDS && isCaught(bug, detection)) recordLastSeed(bug.name, detection!.seed)
  return detection
}

/** Only the bug's own rule counts: a patch that uses a variable which has been renamed fails, too, but with a crash. */
export const isCaught = ({ breaks }: SeededBug, detection: Detection | undefined): boolean =>
  detection !== undefined && (breaks === undefined || detection.rule === breaks)

export const describeDetection = (bug: SeededBug, detection: Detection | undefined): string => {
  if (detection === undefined) return `${bug.name}: not noticed within ${bug.within} seeds`
  const mismatch = isCaught(bug, detection) ? '' : ` (its patch names ${bug.breaks})`
  return `${bug.name}: ${detection.rule}${mismatch} at seed ${detection.seed}: ${detection.what}`
}

/** Tries all bugs, `jobs` at a time, and returns the results as a Markdown table. */
export const tryMutations = async (
  jobs: number,
  onResult: (mutation: SeededBug, detection: Detection | undefined) => void,
): Promise<{ readonly table: string; readonly allCaught: boolean }> => {
  const queuedBugs = [...ALL_MUTATIONS]
  const detectionByBug = new Map<string, Detection | undefined>()
  const runQueuedBugs = async () => {
    for (let bug = queuedBugs.shift(); bug; bug = queuedBugs.shift()) {
      const detection = await tryMutation(bug)
      detectionByBug.set(bug.name, detection)
      onResult(bug, detection)
    }
  }
  await Promise.all(Array.from({ length: jobs }, runQueuedBugs))
  const rows = ALL_MUTATIONS.map(({ name, what, within }) => {
    const detection = detectionByBug.get(name)
    const rule = detection && (detection.rule === 'crash' ? 'an unhandled error' : `\`[${detection.rule}]\``)
    return `| ${name} | ${what} | ${rule ?? '**nobody**'} | ${detection?.seed ?? '–'} | ${within} |`
  })
  return {
    table: ['| bug | what it does | noticed by | at seed | must be within |', '|---|---|---|---:|---:|', ...rows].join(
      '\n',
    ),
    allCaught: ALL_MUTATIONS.every((bug) => isCaught(bug, detectionByBug.get(bug.name))),
  }
}
