/**
 * The child process that tests one seeded bug, which mutation-loader.ts has put into the product's code. It plays
 * simulated runs until one breaks the rule that the bug names, and prints that seed and violation as JSON. If none
 * does, it prints the first violation of another rule, or `null`.
 */

import { runPlan } from '../run.js'
import type { Violation } from '../world/history.js'
import { BASIC_PLANS, runUnplanned, UNPLANNED_WORLDS, type UnplannedWorldKind, type WorldKind } from '../worlds.js'
import { aimedAt } from './aims.js'
import { readLastSeeds } from './last-seeds.js'
import type { Detection } from './mutants.js'
import { bugNamed } from './mutations.js'

const { name, folder: kind, breaks, within } = bugNamed(process.env.SOJOURN_SIM_MUTATION!)
const seeds = new Set([readLastSeeds()[name] ?? 1, ...Array.from({ length: within }, (_, index) => index + 1)])
const runSeed = (seed: number): Promise<{ readonly violations: readonly Violation[] }> =>
  kind in UNPLANNED_WORLDS
    ? runUnplanned(kind as UnplannedWorldKind, seed)
    : runPlan(aimedAt(name, BASIC_PLANS[kind as WorldKind](seed)))
const report = (detection: Detection | undefined): never => {
  process.stdout.write(`${JSON.stringify(detection ?? null)}\n`)
  process.exit(0)
}

// A bug may also cause an uncaught error, or make a run throw. Both have the rule `crash`.
let seed = 1
process.on('uncaughtException', (error) => report({ seed, rule: 'crash', what: error.message }))
let firstDetection: Detection | undefined
for (seed of seeds) {
  const { violations } = await runSeed(seed).catch((error: unknown) => ({
    violations: [{ rule: 'crash', what: error instanceof Error ? error.message : String(error) }],
  }))
  const expected = violations.find(({ rule }) => breaks === undefined || rule === breaks)
  if (expected) report({ seed, ...expected })
  firstDetection ??= violations[0] && { seed, ...violations[0] }
}
report(firstDetection)
