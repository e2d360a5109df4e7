/** Calls that are open while the owner of their shard dies or is paused, in virtual time. */
import { isSojournError, type Session } from '@sojourn/core'
import type { Region } from '@sojourn/region'
import { afterEach, describe, expect, it } from 'vitest'
import { saveAsRequest } from '#support/request-save.js'
import { runs } from '#support/runs.js'
import { VirtualProcesses } from '#support/simulation/virtual-processes.js'
import { Prng } from '../../../sim/src/machine/prng.js'

interface Counted {
  n: number
}

const subjectKey = 'the key of subjects in these tests'

let world: VirtualProcesses
afterEach(() => world.close())

const listOf = async <T>(items: AsyncIterable<T>): Promise<T[]> => {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

/** Makes calls at the owner, whose answers never arrive, because it is killed. */
const lostAtKill = async <T>(calls: (region: Region, id: string) => Promise<T>, options: { id?: string } = {}) => {
  world = new VirtualProcesses('lost', { subjectKey })
  const [owner, caller] = [await world.open('owner'), await world.open('caller')]
  const { id } = await caller.region.create<Counted>({ n: 5 }, options)
  await caller.region.update(id, { n: 5 })
  let hasCommitted = false
  owner.region.on('committed', () => {
    hasCommitted = true
    owner.process.kill(true)
  })
  const answer = await calls(caller.region, id)
  expect([hasCommitted, world.owner]).toEqual([true, 'caller'])
  return { answer, id, region: caller.region }
}

describe("[PROC-6] a write whose answer is lost when its shard's owner dies", () => {
  it.each<[string, (region: Region, id: string) => Promise<Session<Counted>>]>([
    ['increment', (region, id) => region.increment(id, '/n')],
    ['update', (region, id) => region.update<Counted>(id, (draft) => void draft.n++)],
    ['replace', (region, id) => region.replace(id, { n: 6 }, { base: { n: 5 }, counters: ['/n'] })],
    ['save', async (region, id) => saveAsRequest(region, (await region.get<Counted>(id))!, { n: 6 })],
    [
      'save of a counter',
      async (region, id) => saveAsRequest(region, (await region.get<Counted>(id))!, { n: 6 }, { counters: ['/n'] }),
    ],
  ])(
    'a write whose answer is lost with its owner is retried at the next owner and applied once: %s',
    async (_, write) => {
      const { answer, id, region } = await lostAtKill(write)
      expect([answer.data, (await region.get(id))?.data]).toEqual([{ n: 6 }, { n: 6 }])
    },
  )

  it('a retried update does not rerun its function on its own result when a third process takes over', async () => {
    world = new VirtualProcesses('own change')
    world.failing.add('caller')
    const [owner, { region }] = [await world.open('owner'), await world.open('caller'), await world.open('third')]
    const { id } = await region.create({ coupons: ['a', 'b'] })
    owner.region.on('committed', () => owner.process.kill(true))
    let taken: string | undefined
    const { data } = await region.update<{ coupons: string[] }>(id, (draft) => {
      taken = draft.coupons.pop()
    })
    expect([taken, data.coupons, world.owner]).toEqual(['b', ['a'], 'third'])
  })

  it('a retry does not apply a write again that changed nothing, because that could undo a later write', async () => {
    const { id, region } = await lostAtKill((region, id) =>
      Promise.all([region.update(id, { n: 5 }), region.update(id, { n: 6 })]),
    )
    expect((await region.get(id))?.data).toEqual({ n: 6 })
  })

  it('a create that is retried at the next owner makes only one session', async () => {
    const { answer, region } = await lostAtKill((region) => region.create({ n: 1 }, { subject: 'ada' }))
    expect((await region.get(answer.id))?.data).toEqual({ n: 1 })
    expect(await listOf(region.sessionsOf('ada'))).toHaveLength(1)
  })

  describe.each([{}, { id: 'chosen by middleware' }])('on a session with the options %o', (options) => {
    it.each<[string, (region: Region, id: string) => Promise<Session>]>([
      ['elevate', (region, id) => region.elevate(id, { subject: 'ada' })],
      ['rotate', (region, id) => region.rotate(id)],
    ])('%s returns a valid new id when it is retried at the next owner', async (_, write) => {
      const { answer, id, region } = await lostAtKill(write, options)
      expect(await region.count()).toBe(1)
      expect((await region.get(answer.id))?.data).toEqual({ n: 5 })
      expect(await region.get(id)).toBeUndefined()
    })
  })

  it.each(Array.from({ length: runs(10) }, (_, seed) => seed))(
    'each write is applied exactly once, at whatever moment the owners die (seed %i)',
    async (seed) => {
      const random = new Prng(`takeover ${seed}`)
      // Checkpoints drop the journal between the writes.
      world = new VirtualProcesses(`${seed}`, { shards: 2, limits: { checkpointBytes: 512 } })
      const doomed = [await world.open('a'), await world.open('b')]
      const { region } = await world.open('caller')
      const ids = await Promise.all([0, 1, 2, 3].map(async () => (await region.create<Counted>({ n: 0 })).id))
      let [made, isOver] = [0, false]
      const saveIncrement = async (id: string) => {
        const read = (await region.get<Counted>(id))!
        return saveAsRequest(region, read, { n: read.data.n + 1 }, { counters: ['/n'] })
      }
      const writes = [
        (id: string) => region.increment(id, '/n'),
        (id: string) => region.update<Counted>(id, (draft) => void draft.n++),
        saveIncrement,
      ]
      const count = async (id: string, lane: number) => {
        for (; !isOver; made++) {
          await writes[lane % writes.length]!(id)
          await world.after(random.between(0, 10))
        }
      }
      const counting = Promise.all([...ids, ...ids].map(count))
      for (const { process } of doomed) {
        await world.after(random.between(0, 100))
        process.crashAfterCalls(random.pick([1, 2, 3, 4, 5, 6]), () => process.kill(true))
      }
      await world.after(100)
      isOver = true
      await counting
      const counts = await Promise.all(ids.map(async (id) => (await region.get<Counted>(id))!.data.n))
      expect(counts.reduce((sum, n) => sum + n)).toBe(made)
    },
  )
})

it.each(['endSubject', 'endOthers'])(
  '%s does not end a later login when it is retried at the next owner',
  async (name) => {
    world = new VirtualProcesses('repeated end', { subjectKey })
    const [owner, { region }] = [await world.open('owner'), await world.open('caller')]
    const { id } = await region.create({}, { subject: 'ada' })
    world.mute('owner', 'caller')
    const calls = Promise.all([
      name === 'endSubject' ? region.endSubject('ada') : region.endOthers(id),
      region.create({}, { subject: 'ada' }),
    ])
    await world.after(50)
    owner.process.kill(true)
    world.reset('owner', 'caller')
    const [, login] = await calls
    expect(await region.isLive(login.handle)).toBe(true)
  },
)

/** Two processes that run two of four shards each. */
const openTwo = async (session = {}) => {
  world = new VirtualProcesses('two', { shards: 4, subjectKey, session, processes: { timeout: '1s' } })
  const [a, b] = [await world.open('a'), await world.open('b')]
  while (b.region.replicas.size < 2) await world.after(100)
  await world.after(100)
  return { a, b }
}

describe('a paused owner', () => {
  it("[NET-2] a logout that fails while a shard's owner is paused reports that it may have been applied", async () => {
    const { a, b } = await openTwo()
    const { id } = await b.region.create({})
    await a.region.get(id)
    b.process.pause()
    const ends = [a.region.end(id), a.region.endSubject('ada'), a.region.endAll()]
    for (const outcome of await Promise.allSettled(ends))
      expect(outcome).toMatchObject({ status: 'rejected', reason: { mayHaveApplied: true } })
  })

  it.each(['resumes', 'dies'])(
    "the login limit is restored after a paused owner resumes, even if the logins' owner is gone (case: %s)",
    async (how) => {
      const { a, b } = await openTwo({ maxPerSubject: 2 })
      b.process.pause()
      for (let n = 0; n < 4; n++) await a.region.create({}, { subject: 'ada' })
      await world.after(2_500)
      if (how === 'dies') a.process.kill(true)
      b.process.resume()
      await world.after(4_000)
      expect(await listOf(b.region.sessionsOf('ada'))).toHaveLength(2)
    },
  )
})

it('[PROC-2] reading a session list fails after the region has closed', async () => {
  const { a } = await openTwo({ maxPerSubject: 2 })
  const faults: unknown[] = []
  a.region.on('fault', (fault) => faults.push(fault))
  await Promise.all([a.region.create({}, { subject: 'ada' }), a.region.close()])
  for (const list of [a.region.sessionsOf('ada'), a.region.sessions()])
    expect(isSojournError(await listOf<unknown>(list).catch((error) => error), 'REPLICA_CLOSED')).toBe(true)
  expect(faults).toEqual([])
})

it('[PROC-2] a process that cannot open shards leaves them to the others, which back off from handing it more', async () => {
  world = new VirtualProcesses('failing', { shards: 4 })
  const { region } = await world.open('a')
  const ids = await Promise.all([0, 1, 2, 3].map(async () => (await region.create<Counted>({ n: 0 })).id))
  world.failing.add('b')
  const failing = await world.open('b')
  let faults = 0
  failing.region.on('fault', () => faults++)
  for (let round = 0; round < 30; round++) {
    await Promise.all(ids.map((id) => region.increment(id, '/n')))
    await world.after(400)
  }
  expect(faults).toBeGreaterThan(0)
  expect(faults).toBeLessThan(8)
  world.failing.clear()
  while (failing.region.replicas.size < 2) await world.after(500)
})
