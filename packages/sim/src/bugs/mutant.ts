/**
 * The child process that tests one seeded bug, which mutation-loader.ts has put into the product's code. It plays
 * simulated runs until one breaks a rule, and prints that seed and rule as JSON, or `null` if none does.
 */

import { runPlan } from '../run.js'
import type { Violation } from '../world/history.js'
import { BASIC_PLANS, UNPLANNED_WORLDS, type UnplannedWorldKind, type WorldKind } from '../worlds.js'
import { aimedAt, seedsFor } from './aims.js'

const [maxSeed = '100', kind] = process.argv.slice(2)
const bug = process.env.SOJOURN_SIM_MUTATION!
const runSeed = (seed: number): Promise<{ readonly violations: readonly Violation[] }> =>
  UNPLANNED_WORLDS[kind as UnplannedWorldKind]?.(seed) ?? runPlan(aimedAt(bug, BASIC_PLANS[kind as WorldKind](seed)))
const report = (detection: { seed: number; rule: string; what: string } | undefined) =>
  process.stdout.write(`${JSON.stringify(detection ?? null)}\n`)

// A bug may also cause an uncaught error, or make a run throw. Both count as a detection.
let seed = 1
process.on('uncaughtException', (error) => {
  report({ seed, rule: 'crash', what: error.message })
  process.exit(0)
})
for (seed of seedsFor(bug, Number(maxSeed))) {
  const { violations } = await runSeed(seed).catch((error: unknown) => ({
    violations: [{ rule: 'crash', what: error instanceof Error ? error.message : String(error) }],
  }))
  const [firstViolation] = violations
  if (firstViolation === undefined) continue
  report({ seed, ...firstViolation })
  process.exit(0)
}
report(undefined)
