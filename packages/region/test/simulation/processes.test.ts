import { PLANS, processPlanOf, runDirectories, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { expectClean, worldSeeds } from '../../../../test/support/simulation/clean-world.js'

describe('simulated worlds whose regions have several processes', () => {
  it.each(worldSeeds(25))(
    '[SIM-9] [PROC-1] [PROC-4] [KEEP-1] no rule is broken in the worlds from $first on',
    async ({ seeds }) => {
      for (const seed of seeds) expectClean(await runPlan(PLANS.processes(seed)))
    },
  )

  it.each(worldSeeds(10))(
    '[PROC-3] [BACKUP-3] a real directory is refused or whole, in the worlds from $first on',
    async ({ seeds }) => {
      for (const seed of seeds) {
        const { violations, transcript } = await runDirectories(seed)
        expect(violations, `npm run sim -- --directories --seed ${seed}\n${transcript.join('\n')}`).toEqual([])
      }
    },
  )

  it('[SIM-9] limits of logins, sinks, encryption, shards, guests and restores all meet each other', () => {
    const FEATURES = [
      '"session.maxPerSubject"',
      '"refuse"',
      '"events.sinks"',
      '"encryption"',
      '"shards":4',
      '"command"',
      '"script"',
      '"server"',
      '"database"',
    ]
    const plans = Array.from({ length: 150 }, (_, seed) => JSON.stringify(processPlanOf(seed + 1).processes))
    const pairs = FEATURES.flatMap((one) => FEATURES.map((other) => [one, other]))
    expect(pairs.filter((pair) => !plans.some((plan) => pair.every((each) => plan.includes(each))))).toEqual([])
  })

  it('[SIM-2] a seed is one history, with several processes, too', async () => {
    const [one, two] = [await runPlan(processPlanOf(5)), await runPlan(processPlanOf(5))]
    expect(two.hash).toBe(one.hash)
    expect(two.transcript).toEqual(one.transcript)
  })

  it('[SIM-9] an error that a world throws is a failure of its seed, with the transcript until then', async () => {
    const call = { do: 'get', at: 1_000, n: 1, client: 'c0', region: 'nowhere', slot: 0 } as const
    const { violations, transcript, totals } = await runPlan({ ...processPlanOf(5), steps: [call] })
    expect(violations).toEqual([{ rule: 'crash', what: expect.stringContaining('TypeError') }])
    expect(transcript).toContainEqual(expect.stringContaining('[crash] TypeError'))
    expect(totals.simulatedMs).toBe(1_000)
  })
})
