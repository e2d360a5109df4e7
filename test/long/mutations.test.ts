import { ALL_MUTATIONS, tryMutation } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { EVERYTHING } from '../support/runs.js'
import { readSource } from '../support/sources.js'

describe('a simulator that finds nothing must be able to', () => {
  it('[SIM-4] each seeded bug still finds the lines that it is to break', () => {
    const isStale = ({ file, find }: { file: string; find: string }) =>
      !readSource(`packages/${file}`).text.includes(find)
    expect(ALL_MUTATIONS.filter(({ edits }) => edits.some(isStale)).map(({ name }) => name)).toEqual([])
  })

  // Searching for all of them takes minutes. found-worlds.test.ts replays some from stored plans.
  it.runIf(EVERYTHING).concurrent.each(ALL_MUTATIONS.map((each) => [each.name, each] as const))(
    '[SIM-4] %s is noticed',
    { timeout: 1_800_000 },
    async (_, mutation) => {
      const caught = await tryMutation(mutation)
      expect(caught, `${mutation.what}: no checker noticed within ${mutation.within} seeds`).toBeDefined()
      expect(caught!.what).not.toContain('a mutation no longer applies')
    },
  )
})
