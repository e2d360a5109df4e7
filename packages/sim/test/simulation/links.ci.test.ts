/** Runs the simulations in which thin links fall behind while users keep writing. */
import { runLinks } from '@sojourn/sim'
import { expect, it } from 'vitest'
import { worldSeeds } from '#support/simulation/clean-world.js'

it.each(worldSeeds(40))(
  '[CATCH-6] every backlog ends under load, and small calls pass it, from seed $first',
  async ({ seeds }) => {
    for (const seed of seeds) {
      const { violations, transcript } = await runLinks(seed)
      expect(violations, `npm run sim -- --links --seed ${seed}\n${transcript.slice(-40).join('\n')}`).toEqual([])
    }
  },
)

it.each([649752440, 649752734, 649754498])(
  '[CATCH-6] a question passes backlogs in both directions, in seed %d',
  async (seed) => {
    expect((await runLinks(seed)).violations).toEqual([])
  },
)
