/**
 * Runs the simulations in which users log in, rotate ids and end their sessions on other devices, while regions are cut
 * off and killed.
 */
import { runLogins, runLogouts } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { worldSeeds } from '#support/simulation/clean-world.js'

const expectClean = async (seed: number, run = runLogins, flag = 'logins'): Promise<void> => {
  const { violations, transcript } = await run(seed)
  const broken = violations.slice(0, 3).map(({ rule, what }) => `[${rule}] ${what}`)
  expect(broken, `npm run sim -- --${flag} --seed ${seed}\n${transcript.slice(-40).join('\n')}`).toEqual([])
}

describe('simulated logins', () => {
  it.each(worldSeeds(60))(
    '[CRED-1] [CRED-2] [CUT-1] logins and logouts break no rule under random faults, from seed $first',
    async ({ seeds }) => {
      for (const seed of seeds) await expectClean(seed)
    },
  )

  it.each(worldSeeds(30))(
    'logouts reach every login while keys, regions and claims change, from seed $first',
    async ({ seeds }) => {
      for (const seed of seeds) await expectClean(seed, runLogouts, 'logouts')
    },
  )

  it('a simulation of logins gives the same transcript for the same seed, and a different one for another', async () => {
    expect((await runLogins(7)).transcript).toEqual((await runLogins(7)).transcript)
    expect((await runLogins(8)).transcript).not.toEqual((await runLogins(7)).transcript)
  })
})
