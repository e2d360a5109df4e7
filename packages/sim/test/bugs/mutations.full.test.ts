/** Checks that the simulator detects every seeded bug, so that a clean run means something. */
import {
  AIMED_BUGS,
  ALL_MUTATIONS,
  aimedAt,
  BASIC_PLANS,
  describeDetection,
  isCaught,
  runPlan,
  tryMutation,
  type WorldKind,
} from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { expectClean } from '#support/simulation/clean-world.js'

describe('the simulator', () => {
  it.each(AIMED_BUGS)(
    'the simulator finds no violation in the plans that target the seeded bug %s while that bug is off',
    async (bug) => {
      const { folder } = ALL_MUTATIONS.find(({ name }) => name === bug)!
      for (let seed = 1; seed <= 5; seed++)
        expectClean(await runPlan(aimedAt(bug, BASIC_PLANS[folder as WorldKind](seed))), bug)
    },
  )

  // Searching for all of them takes minutes. found-worlds.ci.test.ts replays some from stored plans.
  it.concurrent.each(ALL_MUTATIONS.map((each) => [each.name, each] as const))(
    '[SIM-4] the simulator detects the seeded bug %s',
    { timeout: 1_800_000 },
    async (_, mutation) => {
      const detection = await tryMutation(mutation)
      expect(isCaught(mutation, detection), describeDetection(mutation, detection)).toBe(true)
    },
  )
})
