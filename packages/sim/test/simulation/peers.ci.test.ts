/** Runs the simulations in which a region deploys beside a sick peer. */
import { runPeers } from '@sojourn/sim'
import { expect, it } from 'vitest'
import { worldSeeds } from '#support/simulation/clean-world.js'

it.each(worldSeeds(30))(
  '[HEALTH-2] no state of a peer is worse than its absence, from seed $first',
  async ({ seeds }) => {
    for (const seed of seeds) {
      const { violations, transcript } = await runPeers(seed)
      expect(violations, `npm run sim -- --peers --seed ${seed}\n${transcript.join('\n')}`).toEqual([])
    }
  },
)

it('[HEALTH-2] an empty shard of a filled region does not wait for a stalled peer after a crash', async () => {
  expect((await runPeers(144)).violations).toEqual([])
})

it('[HEALTH-2] nothing waits for a link that carries heartbeats until its first large frame', async () => {
  expect((await runPeers(924_026)).violations).toEqual([])
})

it('[CATCH-22] after a crash, calls wait only once for a peer that hangs', async () => {
  expect((await runPeers(3_100_074)).violations).toEqual([])
})
