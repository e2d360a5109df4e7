/** Tests a region that lags behind a peer after a gap in their link, and ids that have not arrived. */
import { withContext } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { calmPlan } from '#support/simulation/calm-plan.js'

const LATENCY_MS = 50
const CROWD = 300

const options = {
  subjectKey: SECRET,
  links: { maxReconnectDelay: 200 },
  limits: { maxUnackedBytes: 2_048, targetFrameBytes: 1_024 },
}

/** Starts regions on thin links. That between eu and us can be cut from the beginning. */
const linked = async (isCut = false, names = ['eu', 'us'], moreOptions = {}) => {
  const world = new RegionWorld(
    calmPlan(names, { ...options, ...moreOptions }, { latencyMs: LATENCY_MS, bytesPerMs: 20 }),
  )
  const { time, network } = world
  const region = (name: string) => world.regions.get(name)!
  const replica = (name: string) => region(name).replica!
  const done = <T>(call: T | Promise<T>) => world.runUntilDone(Promise.resolve(call))
  if (isCut) network.cut(['eu>us', 'us>eu'], true)
  world.start()
  await time.advance(6_000)
  const timed = async <T>(call: T | Promise<T>): Promise<[T, number]> => {
    const from = time.now
    let until = from
    return [await done(Promise.resolve(call).finally(() => (until = time.now))), until - from]
  }
  const cut = async (name = 'us', ms = 6_000) => {
    network.cut(
      names.flatMap((peer) => (peer === name ? [] : [`${peer}>${name}`, `${name}>${peer}`])),
      true,
    )
    await time.advance(ms)
  }
  const heal = async (name = 'us') => {
    network.unblockAll()
    await time.advance(10_000, () => Object.values(replica(name).status().links).some(({ state }) => state !== 'down'))
  }
  /** Makes enough sessions in eu to keep the link busy for seconds. */
  const crowd = () =>
    done(Promise.all(Array.from({ length: CROWD }, (_, n) => replica('eu').create({ text: `${n}`.repeat(100) }))))
  const syncState = () => replica('us').status().links.eu!.standing
  return {
    time,
    network,
    region,
    replica,
    eu: replica('eu'),
    us: replica('us'),
    done,
    timed,
    cut,
    heal,
    crowd,
    syncState,
  }
}

const presented = (replica: Replica, id: string) => replica.get(id)

describe('[CATCH-4] a gap in a link', () => {
  it('a region is lagging until it is alone, answers at once meanwhile, and asks first when the link is back', async () => {
    const { time, eu, us, done, cut, heal, crowd, syncState } = await linked()
    const ada = await done(eu.create({ n: 1 }))
    await time.advance(500)
    const states = [syncState()]
    for (const ms of [1_000, 5_000]) {
      await cut('us', ms)
      states.push(syncState())
      expect(us.getNow(ada.id)).toMatchObject({ id: ada.id })
    }
    await crowd()
    await done(eu.update(ada.id, { n: 2 }))
    await heal()
    expect([(await done(us.get(ada.id)))?.data, await us.isCaughtUp()]).toEqual([{ n: 2 }, true])
    states.push(syncState())
    await time.advance(60_000, () => syncState() === 'level')
    expect([...states, syncState()]).toEqual(['level', 'behind', 'alone', 'behind', 'level'])
  })

  it('[QUO-1] a majority read waits for a link that has just been lost, but not once the region is alone', async () => {
    const { time, network, eu, done, timed, cut } = await linked()
    const { id } = await done(eu.create({}))
    network.reset('eu', 'us')
    await time.advance(LATENCY_MS)
    expect(await done(eu.get(id, { read: 'majority', timeout: 3_000 }))).toMatchObject({ id })
    await cut()
    expect(await timed(eu.get(id, { read: 'majority' }).catch(({ code }) => code))).toEqual(['QUORUM_UNMET', 0])
  })
})

describe('having caught up', () => {
  it('a returning region has not caught up while it lacks what a vanished peer has announced', async () => {
    const { time, region, replica, crowd, cut, heal } = await linked()
    region('us').stop()
    await time.advance(2_000)
    await crowd()
    region('us').start()
    await time.advance(5_000, () => (region('us').replica?.status().sessions ?? 0) > 0)
    await cut('us', 20_000)
    expect(replica('us').status()).toMatchObject({ isCaughtUp: false, links: { eu: { standing: 'alone' } } })
    await heal()
    await time.advance(60_000, () => replica('us').status().isCaughtUp === true)
    expect(replica('us').status().sessions).toBe(CROWD)
  })

  it('of two regions that have never been filled, only the smaller one waits for the other', async () => {
    const { time, eu, us, done, heal, crowd } = await linked(true)
    await crowd()
    await done(us.create({}))
    expect(await us.isCaughtUp()).toBe(false)
    await heal()
    await time.advance(4 * LATENCY_MS)
    expect([await eu.isCaughtUp(), await us.isCaughtUp()]).toEqual([true, false])
  })
})

describe('[CATCH-11] an id that opens nothing here', () => {
  it('a presented id finds its session or login behind a backlog, while a local read does not ask', async () => {
    const { time, eu, us, done, crowd } = await linked()
    const guest = await done(eu.create({}))
    await time.advance(500)
    await crowd()
    for (const { id } of await done(Promise.all([eu.create({}), eu.elevate(guest.id, { subject: 'ada' })])))
      expect([us.getNow(id, { read: 'local' }), await done(presented(us, id))]).toMatchObject([undefined, { id }])
  })

  it('an ended id causes no question, and an unknown one only one', async () => {
    const { time, eu, us, done, timed } = await linked()
    const { id } = await done(eu.create({}))
    await done(eu.end(id))
    await time.advance(500)
    const waits = async (ids: string[]) => {
      let count = 0
      const startedAt = time.now
      const read = async (each: string) => (await presented(us, each)) ?? (time.now > startedAt && count++)
      await timed(Promise.all(ids.map(read)))
      return count
    }
    expect([await waits([id]), await waits(['lost']), await waits(['lost'])]).toEqual([0, 1, 0])
  })

  it('a fresh login is found behind any number of unknown ids', async () => {
    const { eu, us, done } = await linked()
    const { id } = await done(eu.create({}))
    const unknown = Array.from({ length: 250 }, (_, n) => `expired ${n}`)
    const found = await done(Promise.all([...unknown, id].map(async (each) => presented(us, each))))
    expect(found.filter(Boolean)).toMatchObject([{ id }])
  })

  it('a region that has no link with the region of a login finds it through a third', async () => {
    const { eu, us, done, crowd } = await linked(true, ['ap', 'eu', 'us'])
    await crowd()
    const { id } = await done(eu.create({}))
    expect(await done(presented(us, id))).toMatchObject({ id })
  })

  it('a read waits four seconds for a silent peer, finds nothing, and asks again later', async () => {
    const { time, network, eu, us, done, timed, crowd } = await linked(false, ['eu', 'us'], {
      links: { timeout: '1m' },
    })
    network.block('eu', 'us')
    await crowd()
    const { id } = await done(eu.create({}))
    expect(await timed(presented(us, id))).toEqual([undefined, expect.closeTo(4_000)])
    await expect(done(us.get(id, { timeout: 100 }))).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
    network.unblock('eu', 'us')
    await time.advance(3_000)
    expect([us.getNow(id, { read: 'local' }), await done(presented(us, id))]).toMatchObject([undefined, { id }])
  })

  it('a region that is alone takes an unknown id for a guest at once', async () => {
    const { us, timed, cut } = await linked()
    await cut()
    expect(await timed(presented(us, 'lost'))).toEqual([undefined, 0])
  })
})

describe('a logout with an id that has not arrived', () => {
  const CHANGES = {
    login: (eu: Replica, id: string) => eu.elevate(id, { subject: 'ada' }),
    rotation: (eu: Replica, id: string) => eu.rotate(id),
  }

  it.each(['login', 'rotation'] as const)('ends the session after a %s, behind a backlog', async (change) => {
    const { time, eu, us, done, crowd } = await linked()
    const guest = await done(eu.create({}))
    await time.advance(500)
    await crowd()
    const { id } = await done(CHANGES[change](eu, guest.id))
    expect([await done(us.end(id, { write: 'all' })), await done(eu.get(id))]).toEqual([true, undefined])
  })

  it.each(['login', 'rotation'] as const)('ends the session after a %s, a partition and a restart', async (change) => {
    const { time, region, replica, eu, us, done, cut, heal } = await linked()
    const guest = await done(eu.create({}))
    await time.advance(500)
    await cut()
    const { id } = await done(CHANGES[change](eu, guest.id))
    await done(us.end(id))
    region('us').kill()
    region('us').start()
    await time.advance(1_000)
    await heal()
    await time.advance(2_000)
    for (const name of ['eu', 'us'])
      expect([await done(replica(name).get(id)), replica(name).status().sessions]).toEqual([undefined, 0])
  })

  it('an id that a login has retired ends nothing, although its end overtakes that login', async () => {
    const { time, eu, us, done, cut, heal } = await linked()
    const guest = await done(eu.create({}))
    await time.advance(500)
    await cut()
    await done(Promise.all(Array.from({ length: CROWD }, () => us.create({ text: 'x'.repeat(100) }))))
    const { id } = await done(us.elevate(guest.id, { subject: 'ada' }))
    expect(await done(us.end(guest.id))).toBe(false)
    await heal()
    await time.advance(60_000)
    for (const replica of [eu, us]) expect(await done(replica.get(id))).toMatchObject({ subject: 'ada' })
  })
})

describe('the end of a session that a step-up has copied', () => {
  const FOR_SUCCESSOR = withContext({ reason: 'rotated' } as const, { hasSuccessor: true })

  it.each(['end', 'endSubject'] as const)(
    'fails after an %s that is still on its way from another region',
    async (call) => {
      const { time, eu, us, done } = await linked()
      const { id } = await done(eu.create({}, { subject: 'ada' }))
      await time.advance(500)
      const logout = call === 'end' ? us.end(id) : us.endSubject('ada')
      await time.advance(LATENCY_MS / 5)
      expect(await done(eu.get(id))).toBeDefined()
      expect(await done(eu.end(id, FOR_SUCCESSOR).catch(({ code }) => code))).toBe('SESSION_NOT_FOUND')
      await done<unknown>(logout)
    },
  )

  it('lets a logout pass while it asks the other regions', async () => {
    const { time, eu, done } = await linked()
    const { id } = await done(eu.create({}, { subject: 'ada' }))
    const ending = eu.end(id, FOR_SUCCESSOR).catch(({ code }) => code)
    await time.advance(LATENCY_MS / 5)
    expect([await done(eu.end(id)), await done(ending)]).toEqual([true, 'SESSION_NOT_FOUND'])
  })

  it('waits for a silent region only once, and for less than the timeout', async () => {
    const { time, network, eu, done, timed } = await linked(false, undefined, { consistency: { timeout: '4s' } })
    const first = await done(eu.create({}, { subject: 'ada' }))
    const second = await done(eu.create({}, { subject: 'ada' }))
    await time.advance(500)
    network.block('us', 'eu')
    const [, firstMs] = await timed(eu.end(first.id, FOR_SUCCESSOR))
    const [wasLive, secondMs] = await timed(eu.end(second.id, FOR_SUCCESSOR))
    expect(eu.status().links.us!.state).not.toBe('down')
    expect([firstMs < 2_100, secondMs < LATENCY_MS, wasLive]).toEqual([true, true, true])
  })

  it('does not wait for a region that is cut off', async () => {
    const { eu, done, timed, cut } = await linked()
    const { id } = await done(eu.create({}, { subject: 'ada' }))
    await cut()
    const [wasLive, ms] = await timed(eu.end(id, FOR_SUCCESSOR))
    expect([wasLive, ms < LATENCY_MS]).toEqual([true, true])
  })
})

describe.each(['endOldest', 'refuse'])('a step-up in two regions, at a limit with %s', (atLimit) => {
  it.each([
    ['ends its predecessor after a round trip', true],
    ['never ends its predecessor', false],
  ])('displaces no other device if the step-up %s', async (_case, endsPredecessor) => {
    const { time, eu, us, done } = await linked(false, undefined, { session: { maxPerSubject: 2, atLimit } })
    const phone = await done(us.create({}, { subject: 'ada' }))
    await time.advance(500)
    const laptop = await done(eu.create({}, { subject: 'ada' }))
    await time.advance(500)
    const successor = await done(eu.create({}, withContext({ subject: 'ada' }, { firstHandle: laptop.handle })))
    if (endsPredecessor)
      expect(await done(eu.end(laptop.id, withContext({ reason: 'rotated' } as const, { hasSuccessor: true })))).toBe(
        true,
      )
    await time.advance(3_000)
    for (const replica of [eu, us]) {
      const areLive = await done(Promise.all([phone, laptop, successor].map(({ handle }) => replica.isLive(handle))))
      expect(areLive).toEqual([true, false, true])
    }
  })
})

describe('questions during a catch-up', () => {
  it('only a session that the backlog changes is asked for, once, and its later logout still arrives', async () => {
    const { time, eu, us, done, timed, cut, heal, crowd, syncState } = await linked()
    const [changed, own] = await done(Promise.all([eu.create({ n: 1 }), us.create({ n: 1 }, { subject: 'ada' })]))
    await time.advance(500)
    await cut()
    for (let times = 0; times < 3; times++) await crowd()
    await done(Promise.all([eu.update(changed.id, { n: 2 }), us.update(own.id, { n: 2 })]))
    await heal()
    const reads = []
    for (const { id } of [own, changed, changed]) {
      await time.advance(1_000)
      const [session, ms] = await timed(us.get(id))
      reads.push([session?.data.n, ms > LATENCY_MS ? 'asked' : 'local'].join(' '))
    }
    expect(reads).toEqual(['2 local', '2 asked', '2 local'])
    await done(eu.end(changed.id))
    await time.advance(1_000)
    expect([await done(us.get(changed.id)), syncState()]).toEqual([undefined, 'behind'])
  })

  it.each([1, 40])('writes from %i restarts of a peer ago cost no question', async (restarts) => {
    const { time, region, eu, us, done, timed } = await linked()
    const sessions = await done(Promise.all([eu.create({}), eu.create({})]))
    for (let count = 0; count < restarts; count++) {
      await time.advance(500)
      region('eu').kill()
      region('eu').start()
    }
    await time.advance(5_000)
    const waits = []
    for (const { id, written } of sessions) waits.push((await timed(us.get(id, { after: written! })))[1])
    expect(waits.filter((ms) => ms > LATENCY_MS)).toEqual([])
  })
})

it('a new region refuses to count or list sessions until its initial sync is complete', async () => {
  const { time, eu, us, done, crowd, heal } = await linked(/* isCut */ true)
  await done(eu.create({}, { subject: 'ada' }))
  await crowd()
  await heal()
  await time.advance(10_000, () => us.status().isFilling === true)
  expect(us.status().sessions).toBeLessThan(CROWD)
  for (const call of [us.count(), Array.fromAsync(us.sessionsOf('ada'))].map((call) => call.catch(({ code }) => code)))
    expect(await done(call)).toBe('UNAVAILABLE')
  await time.advance(120_000, () => us.status().isCaughtUp === true)
  expect(await done(us.count())).toBe(CROWD + 1)
})
