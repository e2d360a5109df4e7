/** Calls that are not awaited, compared with the same calls made one after the other. */
import { isSojournError, type SessionApi, SojournError } from '@sojourn/core'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { runs } from '#support/runs.js'
import { startSharedRegion } from '#support/simulation/shared-region.js'
import { VirtualProcesses } from '#support/simulation/virtual-processes.js'
import { Prng } from '../../../sim/src/machine/prng.js'

const subjectKey = 'the key of subjects in these tests'
const SUBJECTS = ['ada', 'bob']

const worlds: VirtualProcesses[] = []
afterEach(() => Promise.all(worlds.splice(0).map((world) => world.close())))

type Step = (sessions: SessionApi) => Promise<unknown>

/** Calls about a few sessions and users, whose data has fields with the names of options. */
const burstOf = (random: Prng, round: number): Step[] =>
  Array.from({ length: 10 }, (_, n): Step => {
    const [id, subject] = [`${round} ${random.pick([0, 1, 2])}`, `${random.pick(SUBJECTS)} ${round}`]
    return random.pick<Step>([
      (sessions) => sessions.create({ n }, { id, subject }),
      (sessions) => sessions.create({ n }, { id, subject }),
      (sessions) => sessions.create({ n }, { id }),
      (sessions) => sessions.update(id, { subject, id, n }),
      (sessions) => sessions.increment(id, '/n'),
      (sessions) => sessions.get(id),
      (sessions) => sessions.elevate(id, { subject }),
      (sessions) => sessions.endSubject(subject),
      (sessions) => sessions.endOthers(id),
      (sessions) => sessions.endAll(),
    ])
  })

/** The outcomes of calls that are made without waiting for each other, and the sessions that they leave. */
const outcomesOf = async (sessions: SessionApi, steps: readonly Step[]) => {
  const outcomes = await Promise.all(
    steps.map((step) =>
      step(sessions).then(
        (result) => (result === undefined ? 'absent' : 'made'),
        (error) => (isSojournError(error) ? error.code : error),
      ),
    ),
  )
  const left: string[] = []
  for await (const { data } of sessions.sessions()) left.push(JSON.stringify(data))
  return { outcomes, left: left.sort() }
}

const open = (seed: string, shards: number, session: object) => {
  const world = new VirtualProcesses(seed, { shards, subjectKey, session })
  worlds.push(world)
  return world
}

describe.each([{}, { maxPerSubject: 9 }, { maxPerSubject: 9, atLimit: 'refuse' }])(
  'with the session options %o',
  (session) => {
    it.each(Array.from({ length: runs(5) }, (_, seed) => seed))(
      '[NET-16] calls that are not awaited take effect in call order, even while shards move (seed %i)',
      async (seed) => {
        const random = new Prng(`order ${seed}`)
        const { region: single } = await open('single', 1, session).open('single')
        const world = open(`${seed}`, 4, session)
        const other = await world.open('other')
        const { region } = await world.open('caller')
        for (let round = 0; round < 16; round++) {
          if (round === 12) void other.region.close()
          else if (round < 12) await world.after(random.between(0, 100))
          const steps = burstOf(random, round)
          let previous: Promise<unknown> = Promise.resolve()
          const inTurn = steps.map(
            (step): Step =>
              (sessions) => {
                const result = previous.then(() => step(sessions))
                previous = result.catch(() => {})
                return result
              },
          )
          const startedAt = world.time.now
          const [found, expected] = await Promise.all([
            outcomesOf(region, steps).finally(() =>
              expect(world.time.now - startedAt, 'a call was not woken').toBeLessThan(2_000),
            ),
            outcomesOf(single, inTurn),
          ])
          expect(found, steps.join('\n')).toEqual(expected)
        }
      },
    )
  },
)

describe('[NET-16] a call to another process does not overtake an earlier one', () => {
  const openPair = async () => {
    const world = open('pair', 1, {})
    const { region: owner } = await world.open('owner')
    const { region } = await world.open('caller')
    const { id } = await region.create({ n: 0 })
    return { shard: owner.membership.shards.own(0)!, region, id }
  }
  const calls: Record<string, (sessions: SessionApi, id: string) => Promise<unknown>> = {
    patch: (sessions, id) => sessions.update(id, { n: 5 }),
    draft: (sessions, id) =>
      sessions.update<{ n: number }>(id, (data) => {
        data.n = 2 * data.n + 2
      }),
    increment: (sessions, id) => sessions.increment(id, '/n'),
    get: (sessions, id) => sessions.get(id, { read: 'majority' }),
    end: (sessions, id) => sessions.end(id),
  }
  const outcomeOf = (answer: Promise<unknown>) =>
    answer.then(
      (result) => (result as { data?: object } | undefined)?.data ?? result,
      (error: SojournError) => error.code,
    )
  const pairs = Object.keys(calls).flatMap((first) => Object.keys(calls).map((second) => [first, second] as const))

  it.each(pairs)('if the shard refuses %s during a pause, and resumes before %s', async (first, second) => {
    const { shard, region, id } = await openPair()
    const twin = await region.create({ n: 0 })
    const inTurn = [await outcomeOf(calls[first]!(region, twin.id)), await outcomeOf(calls[second]!(region, twin.id))]
    await shard.pause()
    const refusal = vi.spyOn(shard, 'isOpen', 'get').mockImplementationOnce(() => {
      shard.resume()
      return false
    })
    const atOnce = await Promise.all([first, second].map((name) => outcomeOf(calls[name]!(region, id))))
    expect(refusal).toHaveBeenCalled()
    expect(atOnce).toEqual(inTurn)
  })

  it('if its function runs again, because another process has changed the session', async () => {
    const { shard, region, id } = await openPair()
    const double = vi.fn((data: { n: number }) => {
      if (double.mock.calls.length === 1) void shard.replica.update(id, { n: 1 })
      data.n *= 2
    })
    const outcomes = await Promise.all([region.update(id, double), region.increment(id, '/n')].map(outcomeOf))
    expect(double).toHaveBeenCalledTimes(2)
    expect(outcomes).toEqual([{ n: 2 }, { n: 3 }])
  })

  it('if the function of a quorum update runs again, and yet it does not wait for that quorum', async () => {
    const { world, open, first, ids } = await startSharedRegion({
      location: 'directory',
      shards: 1,
      peers: { us: null },
    })
    const { region } = await open('eu-2')
    await world.after(10_000)
    const id = ids[0]!
    await region.update(id, { n: 0 })
    const double = vi.fn((data: { n: number }) => {
      if (double.mock.calls.length === 1) void first.region.update(id, { n: 1 })
      data.n *= 2
    })
    const startedAt = world.time.now
    const update = outcomeOf(region.update(id, double, { write: 'all', timeout: '3s' }))
    expect(await outcomeOf(region.increment(id, '/n'))).toEqual({ n: 3 })
    expect(world.time.now - startedAt).toBeLessThan(1_000)
    expect(await update).toBe('QUORUM_UNMET')
  })

  it("if the owner's storage fails an end: that end is reported, and not repeated", async () => {
    const { shard, region, id } = await openPair()
    const failure = new SojournError('STORE_FAILED', 'the database does not answer', { mayHaveApplied: true })
    vi.spyOn(shard, 'perform').mockRejectedValueOnce(failure)
    const outcomes = await Promise.all([region.end(id), region.update(id, { n: 1 })].map(outcomeOf))
    expect(outcomes).toEqual(['STORE_FAILED', { n: 1 }])
  })
})

it("with atLimit: 'refuse', only the first of two concurrent logins succeeds", async () => {
  const { region } = await open('refuse', 4, { maxPerSubject: 1, atLimit: 'refuse' }).open('only')
  const logins = await Promise.allSettled([0, 1].map(() => region.create({}, { subject: 'ada' })))
  expect(logins).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'SUBJECT_LIMIT' } }])
  const [, next] = await Promise.all([region.endSubject('ada'), region.create({}, { subject: 'ada' })])
  expect(await region.isLive(next.handle)).toBe(true)
})
