/**
 * Mutation testing of the simulator: runs the product with one seeded (deliberate) bug at a time, each in a child
 * process, and reports whether a simulated run detects it.
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { ARRAY_MUTATIONS } from '../arrays/mutations.js'
import { CLIENT_MUTATIONS } from '../clients/mutations.js'
import { EVENT_MUTATIONS } from '../events/mutations.js'
import { LINK_MUTATIONS } from '../links/mutations.js'
import { LOGIN_MUTATIONS } from '../logins/mutations.js'
import { MOVE_MUTATIONS } from '../moves/mutations.js'
import { PROCESS_MUTATIONS } from '../processes/mutations.js'
import { MUTATIONS, type SeededBug } from './mutations.js'

/** The seeded bugs of all kinds of simulated runs. */
export const ALL_MUTATIONS: readonly SeededBug[] = [
  ...MUTATIONS,
  ...ARRAY_MUTATIONS,
  ...CLIENT_MUTATIONS,
  ...LOGIN_MUTATIONS,
  ...PROCESS_MUTATIONS,
  ...MOVE_MUTATIONS,
  ...EVENT_MUTATIONS,
  ...LINK_MUTATIONS,
]

/** The first violation that a seeded bug caused, and the seed of that run. `what` is the violation's message. */
export interface Detection {
  readonly seed: number
  readonly rule: string
  readonly what: string
}

/** Mutations edit compiled code, so the child process runs from `dist`, even if this file runs from source. */
const compiledUrlOf = (name: string) => new URL(`../../dist/bugs/${name}`, import.meta.url)

/** Runs the product with one bug. Returns the first violation, or undefined if none occurs within the bug's seeds. */
export const tryMutation = async ({ name, within, worlds = 'regions' }: SeededBug): Promise<Detection | undefined> => {
  const { stdout } = await promisify(execFile)(
    process.execPath,
    [
      '--import',
      compiledUrlOf('mutation-loader.js').href,
      fileURLToPath(compiledUrlOf('mutant.js')),
      String(within),
      worlds,
    ],
    { env: { ...process.env, SOJOURN_SIM_MUTATION: name }, maxBuffer: 64 * 1024 * 1024 },
  )
  return (JSON.parse(stdout.trim().split('\n').at(-1)!) as Detection | null) ?? undefined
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
    allCaught: ![...detectionByBug.values()].includes(undefined),
  }
}
