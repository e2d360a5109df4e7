/** Requests with `lock` in the processes of one region, in virtual time. */
import type { AnyData, SojournError } from '@sojourn/core'
import { type MiddlewareOptions, SessionMiddleware } from '@sojourn/middleware'
import type { RegionOptions } from '@sojourn/region'
import { expect, it, onTestFinished } from 'vitest'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { type VirtualProcess, VirtualProcesses } from '#support/simulation/virtual-processes.js'

const begin = async (
  seed: string,
  options: Partial<RegionOptions> = {},
  lockTimeout: MiddlewareOptions['lockTimeout'] = '2m',
) => {
  const world = new VirtualProcesses(seed, options)
  onTestFinished(() => world.close())
  const all = [await world.open('a'), await world.open('b'), await world.open('c')] as const
  const { id } = await all[0].region.create({ log: '' })
  const open = ({ region, process }: VirtualProcess, signal?: AbortSignal, sid = id) => {
    const middleware = new SessionMiddleware({ sessions: region, clock: process.clock, lock: true, lockTimeout })
    const request = { method: 'GET', headers: { cookie: `__Host-sid=${sid}` }, signal }
    return Promise.resolve(middleware.open(request)) as Promise<AnyData>
  }
  const log = async ({ region }: VirtualProcess, sid = id) => (await region.get(sid))!.data.log as string
  return { world, all, id, open, log, now: () => all[2].process.clock.monotonic() }
}

const append = (visit: AnyData, text: string) => {
  visit.session.log += text
  return visit.close()
}

/** Arrivals are further apart than a few round trips, unless the shard is moving. */
const APART_MS = 5

it.each(Array.from({ length: runs(20) }, (_, seed) => seed))(
  '[TURN-1] locked requests run one at a time in arrival order, even if processes die (seed %i)',
  async (seed) => {
    const random = seeded(seed)
    const { world, all, open, log } = await begin(`turns ${seed}`, { shards: 1 + random.below(2) })
    const ids = [(await all[1].region.create({ log: '' })).id, (await all[2].region.create({ log: '' })).id]
    await world.after(1_500)
    const victim = all[random.below(2)]!
    const fault = (['none', 'kill', 'kill', 'close', 'reset'] as const)[random.below(5)]
    const isDoomed = (process: VirtualProcess) => process === victim && (fault === 'kill' || fault === 'close')
    let isOver = false
    const inside = new Map<string, VirtualProcess>()
    const [overlaps, answers, expected] = [[] as number[], [] as Promise<unknown>[], ids.map((): number[] => [])]
    for (let n = 0; n < 24; n++) {
      const [process, which, workMs] = [
        all[random.below(3)]!,
        random.below(2),
        random.below(random.below(8) ? 60 : 900),
      ]
      const id = ids[which]!
      const request = async () => {
        const visit = await open(process, undefined, id)
        const other = inside.get(id)
        if (other && !(isOver && isDoomed(other))) overlaps.push(n)
        inside.set(id, process)
        await world.after(workMs)
        if (isOver && isDoomed(process)) return
        inside.delete(id)
        await append(visit, ` ${n}`)
      }
      if (isDoomed(process)) request().catch(() => {})
      else {
        answers.push(request())
        expected[which]!.push(n)
      }
      await world.after(APART_MS)
    }
    await world.after(random.below(300))
    isOver = true
    if (fault === 'kill') victim.process.kill(true)
    else if (fault === 'close') await victim.region.close()
    else if (fault === 'reset') world.reset(victim.name, 'c')
    await Promise.all(answers)
    expect(overlaps).toEqual([])
    for (const [which, id] of ids.entries()) {
      const written = (await log(all[2], id)).split(' ').slice(1).map(Number)
      expect(written).toEqual(written.toSorted((a, b) => a - b))
      expect(written.filter((n) => expected[which]!.includes(n))).toEqual(expected[which])
    }
  },
)

it('a holder keeps its lock through a takeover that serves no lock call for 1.8 seconds', async () => {
  const { world, all, id, open, log } = await begin('slow takeover')
  const [a, b, c] = all
  const holder = await open(b)
  const waiter = open(c)
  await world.after(APART_MS)
  for (const [{ region }, ms] of [
    [c, 1_800],
    [b, 1_900],
  ] as const) {
    const [{ turn }, silence] = [region, world.after(ms)]
    region.turn = (...args) => silence.then(() => turn.apply(region, args))
  }
  await a.region.close()
  // A request without the lock changes the same field, which is no reason to refuse the holder's write.
  await c.region.update(id, { log: 'unlocked' })
  await world.after(4_000)
  await append(holder, '1')
  await append(await waiter, '2')
  expect(await log(c)).toBe('12')
})

it('a request gets LOCK_TIMEOUT if it waits too long for a lock, and OVERLOADED if the queue is full', async () => {
  const { world, all, open, now } = await begin('bounds', { limits: { maxTurnsPerSession: 2, maxTurns: 4 } }, '1s')
  const [a, b] = all
  const locks = () => a.region.status().shards[0]!.replica!.turns
  const holder = await open(b)
  const start = now()
  const failed = (visit: Promise<unknown>) => visit.catch((error: SojournError) => [error.code, now() - start, error])
  const waiters = [failed(open(a)), failed(open(b))]
  await world.after(10)
  await expect(open(b)).rejects.toMatchObject({ code: 'OVERLOADED', limit: 2, status: 503 })
  await open(a, undefined, (await a.region.create({})).id)
  await expect(open(a, undefined, (await a.region.create({})).id)).rejects.toMatchObject({ limit: 4 })
  expect(locks()).toEqual({ held: 2, waiting: 2, refused: 2, expired: 0 })
  const late = ['LOCK_TIMEOUT', expect.closeTo(1_000, -2), expect.objectContaining({ status: 503 })]
  expect(await Promise.all(waiters)).toEqual([late, late])
  await holder.close()
  await world.after(10)
  expect(locks()).toMatchObject({ held: 1, waiting: 0 })
})

it('an aborted request keeps its lock briefly, and can save later only if the session is unchanged', async () => {
  const { world, all, open, log, now } = await begin('aborts')
  const [a, b] = all
  const aborted = async (process: VirtualProcess) => {
    const aborter = new AbortController()
    const visit = await open(process, aborter.signal)
    aborter.abort()
    return visit
  }
  const quick = await aborted(b)
  const next = open(a)
  await world.after(1_000)
  await append(quick, '1')
  await append(await next, '2')

  const slow = await aborted(b)
  const start = now()
  await (await open(a)).close()
  expect(now() - start).toBeLessThan(4_000)
  await append(slow, '3')

  const outdated = await aborted(b)
  await append(await open(a), '4')
  await expect(append(outdated, '5')).rejects.toMatchObject({ code: 'LOCK_LOST' })
  await append(await open(a), '6')
  expect(await log(a)).toBe('12346')
})

it("a lock holder that was cut off by a network partition does not overwrite the next holder's write", async () => {
  const { world, all, open, log } = await begin('cut off')
  const [a, b] = all
  const holder = await open(b)
  world.part('a', 'b')
  await append(await open(a), '1')
  world.join('a', 'b')
  await expect(append(holder, '2')).rejects.toMatchObject({ code: 'LOCK_LOST' })
  expect(await log(a)).toBe('1')
  expect(a.region.status().shards[0]!.replica!.turns).toMatchObject({ expired: 1 })
})

it.each([1_200, 5_000])(
  'a lock holder that stalls for %i ms can still save if no other request took the lock',
  async (ms) => {
    const { world, all, id, open, log } = await begin('stalls')
    const [a, b] = all
    const holder = await open(b)
    const { turn } = b.region
    const silence = world.after(ms)
    b.region.turn = (...args) => silence.then(() => turn.apply(b.region, args))
    await a.region.update(id, { seen: 1 })
    await silence
    await append(holder, '1')
    expect(await log(a)).toBe('1')
  },
)

it('a stalled lock holder that reclaims its lock from a new shard owner does not overwrite a newer write', async () => {
  const { world, all, open } = await begin('late claim')
  const [a, b, c] = all
  const holder = await open(b)
  const { turn } = b.region
  const silence = world.after(1_500).then(async () => {
    await append(await open(c), '1')
    await a.region.close()
  })
  b.region.turn = (...args) => silence.then(() => turn.apply(b.region, args))
  await silence
  await expect(append(holder, '2')).rejects.toMatchObject({ code: 'LOCK_LOST' })
})

it('only one waiter per process long-polls for a lock, and the others renew their tickets in one batch', async () => {
  const { world, all, open, now } = await begin('polls')
  const [, b] = all
  const holder = await open(b)
  const waiters = []
  for (let n = 0; n < 25; n++) {
    waiters.push(open(b).then((visit) => append(visit, '.')))
    await world.after(10)
  }
  await world.after(100)
  const { turn } = b.region
  const [renewedAt, polling] = [[] as number[], new Set<string>()]
  b.region.turn = (handle, options) => {
    if (options.pollMs) polling.add(options.ticket)
    else if (options.step === 'take') renewedAt.push(now())
    return turn.call(b.region, handle, options)
  }
  await world.after(1_000)
  expect([polling.size, new Set(renewedAt).size, renewedAt.length]).toEqual([1, 4, 4 * 24])
  await Promise.all([holder.close(), ...waiters])
})

it('a handler that never responds loses its lock after a minute', async () => {
  const { all, open, now } = await begin('hangs')
  await open(all[0])
  const start = now()
  await open(all[0])
  expect(now() - start).toBeCloseTo(60_000, -3)
})
