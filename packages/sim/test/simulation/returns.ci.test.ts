/** Runs the simulations in which a region returns after an absence. */
import { type ReturnSetting, runReturns } from '@sojourn/sim'
import { expect, it } from 'vitest'
import { worldSeeds } from '#support/simulation/clean-world.js'

const PLAIN: ReturnSetting = {
  absence: 'stop',
  storage: 'db',
  shards: 1,
  sibling: 'none',
  third: 'none',
  peer: 'late',
  turnMs: 0,
  isIdle: false,
}

it.each<[string, Partial<ReturnSetting>]>([
  ['waits for a silent peer after a stop', {}],
  ['waits after an outage of its database, and so does its caller', { absence: 'outage', sibling: 'caller' }],
  ['waits after a suspension', { absence: 'suspension', storage: 'directory' }],
  ['waits after a short freeze', { absence: 'freeze', isIdle: true }],
  ['waits through a gap in its catch-up', { peer: 'interrupted' }],
  ['waits for its relay', { third: 'relay', peer: 'thin' }],
  ['does not wait for a region that returns with it', { third: 'peer', peer: 'well' }],
  ['gives up on a peer that never comes', { absence: 'freeze', peer: 'gone' }],
  ['does not wait for a peer that was gone before its crash', { absence: 'crash', peer: 'gone before' }],
  ['stays healthy while its event loops are blocked', { sibling: 'owner', shards: 2, peer: 'well', turnMs: 20_000 }],
])('[HEALTH-7] a region that returns %s', async (_, setting) => {
  const { violations, transcript } = await runReturns(1, { ...PLAIN, ...setting })
  expect(violations, transcript.join('\n')).toEqual([])
})

it('a blocked caller does not take its blocked owner for gone', async () => {
  expect((await runReturns(1_004)).violations).toEqual([])
})

it.each(worldSeeds(10))(
  '[HEALTH-7] a region that returns is not healthy before it has the logins and logouts of its peers, from seed $first',
  async ({ seeds }) => {
    for (const seed of seeds) {
      const { violations, transcript } = await runReturns(seed)
      expect(violations, `npm run sim -- --returns --seed ${seed}\n${transcript.join('\n')}`).toEqual([])
    }
  },
)
