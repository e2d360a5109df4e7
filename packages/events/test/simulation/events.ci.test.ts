/** Runs random simulations in which regions deliver events to unreliable sinks. */
import { runEvents } from '@sojourn/sim'
import { expect, it } from 'vitest'
import { worldSeeds } from '#support/simulation/clean-world.js'

it.each(worldSeeds(20))(
  '[EVENT-1] [EVENT-3] every transition reaches a sink in order, none is invented, an end comes last, and a peer delivers for a silent region, from seed $first',
  async ({ seeds }) => {
    for (const seed of seeds)
      expect((await runEvents(seed)).violations.slice(0, 3), `npm run sim -- --events --seed ${seed}`).toEqual([])
  },
)
