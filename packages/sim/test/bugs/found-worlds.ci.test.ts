/** Replays simulation plans that once found a bug. Each must pass, and must fail again if its fix is undone. */
import { join } from 'node:path'
import { type FoundWorld, MUTATION_LOADER, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { run } from '#support/processes/program.js'
import { EVERYTHING } from '#support/runs.js'
import { expectClean } from '#support/simulation/clean-world.js'
import { filesBelow, ROOT, readSource } from '#support/sources.js'

/** Changes to the product shift the order of events, so a single schedule would soon miss the bug. */
const SCHEDULES = 20
const SIM = join(ROOT, 'packages/sim/dist')

const worlds = filesBelow('packages/sim/test/bugs/found-worlds', '.json').map(
  (path) => [path, JSON.parse(readSource(path).text) as FoundWorld] as const,
)

describe.each(worlds)('the stored simulation plan %s', (path, { found, breaks, bug, plan }) => {
  // Each schedule has its own time limit, because twenty of a large world take minutes on a busy machine.
  it.each(Array.from({ length: EVERYTHING ? SCHEDULES : 1 }, (_, schedule) => plan.seed + schedule))(
    `the stored plan breaks no rule with seed %i, with the fix for this bug: ${found}`,
    async (seed) => expectClean(await runPlan({ ...plan, seed }), `--plan ${path} --seeds ${SCHEDULES}`),
  )

  if (EVERYTHING)
    it(`[SIM-4] the stored plan violates ${breaks} when the fix of its bug is removed`, async () => {
      const args = [
        '--import',
        MUTATION_LOADER,
        join(SIM, 'main.js'),
        '--plan',
        join(ROOT, path),
        '--seeds',
        `${SCHEDULES}`,
      ]
      const { stdout, stderr } = await run(process.execPath, args, { env: { SOJOURN_SIM_MUTATION: bug } })
      expect(stdout.slice(stdout.lastIndexOf('\ntrace ')), stderr).toContain(`[${breaks}]`)
    })
})
