/** Tests calls on a region that has restarted and has not yet caught up with its peers. */
import { isSojournError } from '@sojourn/core'
import type { Replica } from '@sojourn/replica'
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { calmPlan } from '#support/simulation/calm-plan.js'

const LATENCY_MS = 50
/** Enough sessions to keep a catch-up busy for seconds on a slow link. */
const CROWD = 300

const options = {
  subjectKey: SECRET,
  limits: { maxPendingQuorums: 100, maxUnackedBytes: 2_048, targetFrameBytes: 1_024 },
}

/** Starts regions 50 ms apart, and stops `us` after it has received Ada's session. */
const afterStop = async (names = ['eu', 'us'], wire = {}) => {
  const world = new RegionWorld(calmPlan(names, options, { latencyMs: LATENCY_MS, ...wire }))
  const { time, network } = world
  const region = (name: string) => world.regions.get(name)!
  world.start()
  await time.advance(6_000)
  const eu = region('eu').replica!
  const ada = await world.runUntilDone(eu.create({ n: 1 }, { subject: 'ada' }))
  await time.advance(1_000)
  const stop = async (name: string) => {
    region(name).stop()
    await time.advance(2_000)
  }
  const start = async (name: string): Promise<Replica> => {
    region(name).start()
    await time.advance(1_000, () => region(name).replica !== undefined)
    return region(name).replica!
  }
  /** The result of a call, and the time that it takes. */
  const timed = async <T>(call: Promise<T>): Promise<[T, number]> => {
    const from = time.now
    let until = from
    const result = await world.runUntilDone(call.finally(() => (until = time.now)))
    return [result, until - from]
  }
  const crowd = () =>
    world.runUntilDone(Promise.all(Array.from({ length: CROWD }, (_, n) => eu.create({ text: `${n}`.repeat(100) }))))
  await stop('us')
  return { world, time, network, eu, ada, stop, start, timed, crowd }
}

const listOf = async <T>(items: AsyncIterable<T>): Promise<T[]> => {
  const all: T[] = []
  for await (const item of items) all.push(item)
  return all
}

/** The data of a session, another result, or the code of an error. */
const outcomeOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    (result) => (result as { readonly data?: unknown } | undefined)?.data ?? result,
    (error: unknown) => (isSojournError(error) ? error.code : Promise.reject(error)),
  )

type Named = { readonly id: string; readonly handle: string }

/** Each call, with its outcome for a live session and for an ended one. */
const CALLS: [string, (replica: Replica, session: Named) => Promise<unknown>, unknown, unknown][] = [
  ['get', (us, { id }) => us.get(id), { n: 2 }, undefined],
  ['isLive', (us, { handle }) => us.isLive(handle), true, false],
  ['touch', (us, { id }) => us.touch(id), { n: 2 }, undefined],
  ['update', (us, { id }) => us.update(id, { m: 1 }), { n: 2, m: 1 }, 'SESSION_NOT_FOUND'],
  ['replace', (us, { id }) => us.replace(id, { m: 1 }), { m: 1 }, 'SESSION_NOT_FOUND'],
  ['increment', (us, { id }) => us.increment(id, '/m'), { n: 2, m: 1 }, 'SESSION_NOT_FOUND'],
  ['rotate', (us, { id }) => us.rotate(id), { n: 2 }, 'SESSION_NOT_FOUND'],
  ['elevate', (us, { id }) => us.elevate(id, { subject: 'bob' }), { n: 2 }, 'SESSION_NOT_FOUND'],
  ['end', (us, { id }) => us.end(id), true, false],
  ['endHandle', async (us, { handle }) => (await us.endHandle(handle)).ended, 1, 0],
  ['endOthers', async (us, { id }) => (await us.endOthers(id)).ended, 0, 'SESSION_NOT_FOUND'],
]

describe('[CATCH-4] calls during the catch-up after a start', () => {
  it.each(CALLS)(
    'a region that has just started sees the logins and logouts that it missed, in the call %s',
    async (_, call, live, ended) => {
      const { world, eu, ada, start, crowd } = await afterStop()
      await crowd()
      const bob = await world.runUntilDone(eu.create({ n: 2 }, { subject: 'bob' }))
      await world.runUntilDone(eu.end(ada.id))
      const us = await start('us')
      const outcomes = await world.runUntilDone(Promise.all([bob, ada].map((session) => outcomeOf(call(us, session)))))
      expect([outcomes, await us.isCaughtUp()]).toEqual([[live, ended], false])
    },
  )

  it('a region that has just started sees an endSubject, a rotation and a newly used id that it missed', async () => {
    const { world, eu, ada, start, crowd } = await afterStop()
    await crowd()
    const [bob] = await world.runUntilDone(
      Promise.all([eu.create({}, { subject: 'bob' }), eu.create({}, { id: 'taken' })]),
    )
    const cy = await world.runUntilDone(eu.create({}).then(({ id }) => eu.rotate(id)))
    await world.runUntilDone(Promise.all([eu.endSubject('ada'), eu.endSubject('bob')]))
    const us = await start('us')
    const calls = [us.get(ada.id), us.get(bob.id), us.end(cy.id), us.create({}, { id: 'taken' })]
    expect(await world.runUntilDone(Promise.all(calls.map(outcomeOf)))).toEqual([
      undefined,
      undefined,
      true,
      'SESSION_EXISTS',
    ])
  })

  it('a region that is catching up keeps the order of calls, and answers them before it closes', async () => {
    const { world, ada, start } = await afterStop()
    const us = await start('us')
    const calls = [us.update(ada.id, { n: 2 }), us.get(ada.id), us.end(ada.id), us.get(ada.id)].map(outcomeOf)
    await world.runUntilDone(us.close())
    expect(await Promise.all(calls)).toEqual([{ n: 2 }, { n: 2 }, true, undefined])
  })

  it('a shard is not handed over before the calls that waited behind a lookup can reach it', async () => {
    const { world, ada, start } = await afterStop()
    const us = await start('us')
    const { catchUp } = us.states
    await world.runUntilDone(us.get(ada.id))
    await world.time.advance(100)
    expect([catchUp.isComplete, catchUp.isStarting]).toEqual([true, true])
    await world.time.advance(200)
    expect(catchUp.isStarting).toBe(false)
  })

  it('a region that closes delivers its last write, and does not wait for a peer to stop writing', async () => {
    const { world, eu, ada, start, timed } = await afterStop(['eu', 'us', 'ap'])
    const us = await start('us')
    // Without their own link, `us` passes every write of `eu` on to `ap`.
    world.regions.get('ap')!.replica!.removePeer('eu')
    await world.time.advance(3_000)
    for (let ms = 0; ms < 3_000; ms += 10) world.time.schedule(ms, () => void eu.create({}))
    await world.time.advance(500)
    const [, ms] = await timed(us.end(ada.id).then(() => us.close()))
    expect(ms).toBeLessThan(6 * LATENCY_MS)
    expect(await world.runUntilDone(eu.get(ada.id))).toBeUndefined()
  })

  it('a region that has just started includes the sessions that it missed when it lists, counts or ends all', async () => {
    const { world, eu, start } = await afterStop()
    await world.runUntilDone(eu.create({}, { subject: 'ada' }))
    const us = await start('us')
    const lists = [us.sessionsOf('ada'), us.sessions()].map(async (list) => (await listOf<unknown>(list)).length)
    expect(await world.runUntilDone(Promise.all([...lists, us.count()]))).toEqual([2, 2, 2])
    const again = await afterStop()
    await again.world.runUntilDone(again.eu.create({}))
    expect(await again.world.runUntilDone((await again.start('us')).endAll())).toBe(2)
  })

  it('a region that is catching up creates a session without waiting', async () => {
    const { start, timed } = await afterStop()
    const [, ms] = await timed((await start('us')).create({}, { subject: 'bob' }))
    expect(ms).toBeLessThan(LATENCY_MS)
  })

  it('a region stays caught up when a peer restarts later, and waits for nothing while that peer is down', async () => {
    const { time, ada, start, stop, crowd } = await afterStop()
    await crowd()
    const us = await start('us')
    await time.advance(60_000, () => us.status().isCaughtUp === true)
    expect([us.status().sessions, us.getNow(ada.id)]).toMatchObject([CROWD + 1, { id: ada.id }])
    await stop('eu')
    expect(us.getNow(ada.id)).toMatchObject({ id: ada.id })
    await start('eu')
    for (let step = 0; step < 50; step++) {
      await time.advance(10)
      expect(await us.isCaughtUp()).toBe(true)
    }
    await time.advance(2_000)
    expect(us.getNow(ada.id)).toMatchObject({ id: ada.id })
  })

  it('[CATCH-22] a starting region waits once for a peer that is down, for two seconds or the timeout of the call', async () => {
    const { time, ada, start, stop, timed } = await afterStop()
    await stop('eu')
    const us = await start('us')
    const [, short] = await timed(us.get(ada.id, { timeout: 100 }))
    const [found, long] = await timed(us.get(ada.id))
    expect([short, found?.data]).toEqual([expect.closeTo(100, -1), { n: 1 }])
    expect(long).toBeLessThanOrEqual(2_000 - short)
    expect([us.getNow(ada.id), await us.isCaughtUp()]).toMatchObject([{ id: ada.id }, false])
    await time.advance(3_100)
    expect(await us.isCaughtUp()).toBe(true)
  })

  it('[CATCH-22] a starting region does not wait for a peer that is down once another one is linked', async () => {
    const { world, eu, ada, start, stop, timed } = await afterStop(['ap', 'eu', 'us'])
    await stop('ap')
    await world.runUntilDone(eu.end(ada.id))
    const [found, ms] = await timed((await start('us')).get(ada.id))
    expect([found, ms < 1_000]).toEqual([undefined, true])
  })

  it('a starting region does not rely on a peer that has also just started', async () => {
    const { world, network, eu, ada, start, stop } = await afterStop(['ap', 'eu', 'us'])
    await stop('ap')
    await world.runUntilDone(eu.end(ada.id))
    const near = { latencyMs: 1, jitterMs: 0, bytesPerMs: 10_000, loss: 0, duplication: 0 }
    network.setWire('ap', 'us', near)
    network.setWire('us', 'ap', near)
    const both = [await start('ap'), await start('us')]
    expect(await world.runUntilDone(Promise.all(both.map((each) => each.get(ada.id))))).toEqual([undefined, undefined])
  })

  it('[CATCH-22] a starting region waits only once for a hanging peer, and queries it again when it recovers', async () => {
    const { world, time, network, eu, ada, start, timed, crowd } = await afterStop()
    await crowd()
    const us = await start('us')
    await time.advance(2_000, () => us.status().links.eu!.state !== 'down')
    network.block('eu', 'us')
    const [, first] = await timed(us.get(ada.id))
    expect([first, us.getNow(ada.id)]).toMatchObject([expect.closeTo(1_000, -2), { id: ada.id }])
    await world.runUntilDone(eu.end(ada.id))
    network.unblock('eu', 'us')
    await time.advance(5_000, () => us.getNow(ada.id) instanceof Promise)
    expect([await world.runUntilDone(us.get(ada.id)), await us.isCaughtUp()]).toEqual([undefined, false])
  })

  it('the calls on one session share a lookup, and lookups beyond maxPendingQuorums use the local state', async () => {
    const { world, eu, ada, start } = await afterStop()
    await world.runUntilDone(eu.end(ada.id))
    const us = await start('us')
    const length = us.limits.maxPendingQuorums + 1
    const ids = [...Array.from({ length }, () => ada.id), ...Array.from({ length }, (_, n) => `unknown ${n}`)]
    const outcomes = await world.runUntilDone(Promise.all(ids.map((id) => outcomeOf(us.get(id)))))
    expect(outcomes.slice(0, length)).toEqual(Array.from({ length }, () => undefined))
    // A read whose question about an unknown id finds no room either cannot tell that there is no session.
    expect(new Set(outcomes.slice(length))).toEqual(new Set([undefined, 'QUORUM_UNMET']))
  })
})
