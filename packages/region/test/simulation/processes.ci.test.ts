/** Random simulated worlds in which regions have several processes. */
import { PLANS, processPlanOf, runDirectories, runPlan } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { expectClean, worldSeeds } from '#support/simulation/clean-world.js'

describe('simulated worlds whose regions have several processes', () => {
  it.each(worldSeeds(15))(
    '[PROC-1] [PROC-4] [KEEP-1] simulated regions of several processes break no rule of the specification, from seed $first on',
    async ({ seeds }) => {
      for (const seed of seeds) expectClean(await runPlan(PLANS.processes(seed)))
    },
  )

  it.each(worldSeeds(10))(
    '[BACKUP-3] simulated processes either refuse to open a real directory or find all its sessions, from seed $first on',
    async ({ seeds }) => {
      for (const seed of seeds) {
        const { violations, transcript } = await runDirectories(seed)
        expect(violations, `npm run sim -- --directories --seed ${seed}\n${transcript.join('\n')}`).toEqual([])
      }
    },
  )

  it('the simulated worlds combine login limits, sinks, encryption, shards, non-owners and restores', () => {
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

  it('[SIM-2] a simulated world of several processes replays the same history from its seed', async () => {
    const [one, two] = [await runPlan(processPlanOf(5)), await runPlan(processPlanOf(5))]
    expect(two.hash).toBe(one.hash)
    expect(two.transcript).toEqual(one.transcript)
  })

  it('the simulator reports a thrown error as a failure of its seed, with the transcript so far', async () => {
    const call = { do: 'get', at: 1_000, n: 1, client: 'c0', region: 'nowhere', slot: 0 } as const
    const { violations, transcript, totals } = await runPlan({ ...processPlanOf(5), steps: [call] })
    expect(violations).toEqual([{ rule: 'crash', what: expect.stringContaining('TypeError') }])
    expect(transcript).toContainEqual(expect.stringContaining('[crash] TypeError'))
    expect(totals.simulatedMs).toBe(1_000)
  })
})
