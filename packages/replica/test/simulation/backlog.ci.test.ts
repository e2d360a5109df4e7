/** Tests in virtual time what a link costs and shows while it is lagging, and what passes its backlog. */

import type { Session } from '@sojourn/core/internal'
import { eventKind, PARTIAL_SUFFIX } from '@sojourn/core/internal'
import type { ReplicaOptions } from '@sojourn/replica'
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it, onTestFinished } from 'vitest'
import { memorySink } from '#support/services/memory-sink.js'
import { calmPlan } from '#support/simulation/calm-plan.js'
import { waysBetween } from '../../../sim/src/machine/network.js'

type Options = Partial<ReplicaOptions>

const RECORD_BYTES = 4_000
const HOUR_MS = 3_600_000
/** 400 kbit/s, so that a few hundred sessions are a long backlog. */
const THIN = { bytesPerMs: 50, latencyMs: 40 }
const OPTIONS = {
  links: { maxReconnectDelay: 500 },
  session: { idleTimeout: 48 * HOUR_MS, maxLifetime: 96 * HOUR_MS },
  limits: { maxRecentCommits: 16, checkpointBytes: 16 * 1024 },
}

const open = async (names = ['eu', 'us'], each: Record<string, Options> = {}) => {
  const optionsOf = (name: string) => ({
    ...OPTIONS,
    ...each[name],
    limits: { ...OPTIONS.limits, ...each[name]?.limits },
  })
  const options = Object.fromEntries(names.map((name) => [name, optionsOf(name)]))
  const world = new RegionWorld({ ...calmPlan(names, {}, THIN), options })
  const { network, regions } = world
  onTestFinished(() => world.kill())
  world.start()
  await world.time.advance(2_000)
  const at = (name: string) => regions.get(name)!.replica!
  const run = <T>(work: Promise<T>) => world.runUntilDone(work)
  const pass = (ms: number) => world.time.advance(ms)
  const inParallel = <T>(count: number, call: (index: number) => Promise<T>) =>
    run(Promise.all(Array.from({ length: count }, (_, index) => call(index))))
  return {
    world,
    at,
    run,
    pass,
    logIn: (count: number, region = 'eu') =>
      inParallel(count, (index) =>
        at(region).create({ token: 'x'.repeat(RECORD_BYTES), n: 0 }, { subject: `user ${index}` }),
      ),
    writeAll: (sessions: readonly Session[], n: number, region = 'eu') =>
      inParallel(sessions.length, (index) => at(region).update(sessions[index]!.id, { n })),
    cut: (region = 'us') => network.cut(waysBetween([region], names), true),
    heal: () => network.unblockAll(),
    /** Resolves with the bytes that all links carry until they are in sync. */
    async settle() {
      const bytesBefore = network.totals.bytes
      expect(await world.waitForAgreement(200), world.describeDisagreement()).toBeDefined()
      return network.totals.bytes - bytesBefore
    },
    async restart(name: string, how: 'stop' | 'kill') {
      regions.get(name)![how]()
      await pass(3_000)
      regions.get(name)!.start()
      await pass(3_000)
    },
    /** Returns the virtual time that a call takes. */
    async time(work: Promise<unknown>) {
      const startedAt = world.time.now
      await run(work)
      return world.time.now - startedAt
    },
  }
}

describe('the cost of a partition', () => {
  it.each(['none', 'stop', 'kill'] as const)(
    'a peer beyond the tail gets deltas; restart of the sender: %s',
    async (restartBy) => {
      const { at, logIn, writeAll, cut, heal, settle, restart, pass } = await open()
      const sessions = await logIn(100)
      await settle()
      cut()
      for (const n of [1, 2, 3]) await writeAll(sessions, n)
      await pass(2_000)
      if (restartBy !== 'none') await restart('eu', restartBy)
      heal()
      // As whole records, they would take 400 kB.
      expect(await settle()).toBeLessThan(130_000)
      expect((await at('us').get(sessions[99]!.id))?.data.n).toBe(3)
    },
  )

  it('a few sessions that were written very often travel whole', async () => {
    const { logIn, writeAll, cut, heal, settle } = await open()
    const sessions = await logIn(20)
    await settle()
    cut()
    for (let n = 1; n <= 500; n++) await writeAll(sessions, n)
    heal()
    expect(await settle()).toBeLessThan(2 * 20 * RECORD_BYTES)
  })

  it('a scan sends each record once, although all are written meanwhile and its link is reset', async () => {
    const { world, at, logIn, writeAll, cut, heal, settle, pass } = await open()
    cut()
    const sessions = await logIn(200)
    heal()
    const bytesBefore = world.network.totals.bytes
    for (let n = 1; n <= 3; n++) {
      await pass(4_000)
      await writeAll(sessions, n)
      world.network.reset('eu', 'us')
    }
    await settle()
    expect(world.network.totals.bytes - bytesBefore).toBeLessThan(200 * RECORD_BYTES * 1.4)
    expect((await at('us').get(sessions[0]!.id))?.data.n).toBe(3)
  })

  it.each([false, true])('a third region gets each session from one peer; with resets: %s', async (resets) => {
    const { world, at, logIn, writeAll, cut, heal, settle, pass } = await open(['ap', 'eu', 'us'])
    cut()
    const sessions = await logIn(200)
    await pass(25_000)
    // Both peers now have their own changes in every record.
    await writeAll(sessions, 1, 'ap')
    await pass(5_000)
    heal()
    for (let count = 0; resets && count < 4; count++) {
      await pass(4_000)
      for (const peer of ['ap', 'eu']) world.network.reset(peer, 'us')
    }
    await settle()
    const { links, sessions: count } = at('us').status()
    expect(count).toBe(200)
    expect(links.ap!.bytes.received + links.eu!.bytes.received).toBeLessThan(200 * RECORD_BYTES * 1.45)
  })

  it('a new region copies from the next peer when the first one is lost', async () => {
    const { world, at, logIn, cut, heal, pass } = await open(['ap', 'eu', 'us'])
    cut()
    await logIn(200)
    await pass(25_000)
    heal()
    await pass(5_000)
    const { links } = at('us').status()
    world.regions.get(links.ap!.bytes.received > links.eu!.bytes.received ? 'ap' : 'eu')!.kill()
    await pass(25_000)
    expect(at('us').status().sessions).toBe(200)
  })
})

describe('the journal that is kept for a peer', () => {
  it('shows in the status, and is given up beyond its limit', async () => {
    const maxBacklogBytes = 100_000
    const { at, logIn, writeAll, cut, heal, settle, pass } = await open(undefined, {
      eu: { limits: { maxBacklogBytes } },
    })
    const sessions = await logIn(50)
    await settle()
    cut()
    const samples = []
    for (let n = 1; n <= 40; n++) {
      await writeAll(sessions, n)
      await pass(1_000)
      samples.push(at('eu').status().store)
    }
    expect(samples[5]!.backlogBytes).toBeGreaterThan(30_000)
    expect(Math.max(...samples.map(({ journalBytes }) => journalBytes))).toBeLessThan(maxBacklogBytes + 40_000)
    expect(samples.at(-1)).toMatchObject({ backlogBytes: 0, journalBytes: expect.toSatisfy((bytes) => bytes < 40_000) })
    heal()
    await settle()
    expect((await at('us').get(sessions[0]!.id))?.data.n).toBe(40)
  })

  it.each([false, true])(
    'loses the data of an ended session within the erasure interval; with restarts: %s',
    async (restarts) => {
      const erasureInterval = HOUR_MS
      const links = { heartbeat: 30_000, timeout: 120_000, maxReconnectDelay: 600_000 }
      const { world, at, run, pass, restart } = await open(undefined, { eu: { erasureInterval, links } })
      world.regions.get('us')!.kill()
      const { id } = await run(at('eu').create({ token: 'x'.repeat(RECORD_BYTES) }))
      await run(at('eu').end(id))
      // The simulated disk may keep the last three entries that it is told to drop.
      for (let count = 0; count < 3; count++) await run(at('eu').create({}))
      for (let quarter = 1; quarter <= 3; quarter++) {
        await pass(erasureInterval / 4)
        if (quarter === 1) expect(at('eu').status().store.journalBytes).toBeGreaterThan(RECORD_BYTES)
        if (restarts) await restart('eu', quarter === 2 ? 'kill' : 'stop')
      }
      await pass(erasureInterval / 4 + 10_000)
      expect(at('eu').status().store).toMatchObject({ backlogBytes: 0 })
      expect(at('eu').status().store.journalBytes).toBeLessThan(RECORD_BYTES / 2)
    },
  )
})

describe('behind a backlog of half a minute', () => {
  const lagging = async (each?: Record<string, Options>) => {
    const setup = await open(undefined, each)
    const known = (await setup.logIn(1))[0]!
    await setup.settle()
    const wave = await setup.logIn(400)
    await setup.pass(2_000)
    return { ...setup, known, waiting: wave.at(-1)! }
  }

  it('[CATCH-6] [QUO-1] writes at all, questions and logouts take a second or two', async () => {
    const { at, run, time, known, waiting } = await lagging()
    expect(await time(at('eu').update(known.id, { n: 1 }, { write: 'all' }))).toBeLessThan(1_000)
    expect(await time(at('eu').update(waiting.id, { n: 1 }, { write: 'all', timeout: '5s' }))).toBeLessThan(2_000)
    expect((await run(at('us').get(waiting.id)))?.data.n).toBe(1)
    expect(await time(at('us').get(known.id, { read: 'all' }))).toBeLessThan(1_000)
    await run(at('eu').end(waiting.id, { write: 'local' }))
    expect(await time(new Promise((resolve) => at('us').on('ended', resolve)))).toBeLessThan(1_000)
    expect(at('eu').status().links.us!.unackedBytes).toBeGreaterThan(1_000_000)
  })

  it('[CATCH-6] [QUO-5] a login at all that ends its predecessor waits for both records', async () => {
    const { at, run, known } = await lagging()
    const { id } = await run(at('eu').elevate(known.id, { subject: 'somebody else', write: 'all' }))
    expect(at('us').status().tombstones).toBe(1)
    expect(await run(at('us').get(id))).toBeDefined()
  })

  it('[CATCH-6] the receipt of a logout says that the peer has it, and that is true', async () => {
    const { at, run, known } = await lagging()
    const { regions } = await run(at('eu').endSubject('user 0'))
    expect(regions).toEqual({ eu: 'held', us: 'held' })
    expect(await at('us').get(known.id)).toBeUndefined()
    const { head, links } = at('eu').status()
    expect(links.us!.unacked).toBeGreaterThan(300)
    await run(at('us').get(known.id, { read: 'all' }))
    expect(at('eu').status().links.us!.endsHeld).toBeGreaterThanOrEqual(head - 2)
  })

  it('[CATCH-6] after a partition, its ends go first', async () => {
    const { at, run, pass, cut, heal, known } = await lagging()
    cut()
    await run(at('eu').end(known.id))
    await pass(5_000)
    expect(at('eu').status().links.us!.endsHeld).toBeLessThan(at('eu').status().head)
    heal()
    await pass(2_000)
    expect(at('us').status()).toMatchObject({ tombstones: 1, sessions: expect.toSatisfy((count) => count < 100) })
  })

  it('anti-entropy repairs no record that is still on its way, and the clocks show no skew', async () => {
    const { at, pass, settle } = await lagging()
    await pass(10_000)
    for (const [name, peer] of [
      ['eu', 'us'],
      ['us', 'eu'],
    ] as const)
      expect(Math.abs(at(name).status().links[peer]!.skew)).toBeLessThan(20)
    await settle()
    for (const name of ['eu', 'us']) expect(at(name).status().totals.repaired.digest).toBe(0)
  })

  it('both sides show the backlog in bytes and seconds, until it has ended', async () => {
    const { at, pass, settle } = await lagging()
    await pass(10_000)
    const missingBytes = (401 - at('us').status().sessions) * RECORD_BYTES
    const near = (value: number) => expect.toSatisfy((actual: number) => Math.abs(actual / value - 1) < 0.2)
    expect(at('eu').status().links.us).toMatchObject({
      state: 'lagging',
      unackedBytes: near(missingBytes),
      lag: near(12_000),
    })
    expect(at('us').status().links.eu).toMatchObject({
      state: 'lagging',
      toReceiveBytes: near(missingBytes),
      receiveLag: near(12_000),
    })
    await settle()
    expect(at('us').status().links.eu).toMatchObject({ state: 'live', toReceive: 0, toReceiveBytes: 0, receiveLag: 0 })
  })

  it('a region takes over the events of writes that their end has overtaken, and repeats the end after them', async () => {
    const stuck = memorySink({ data: ['/n'] })
    const sink = memorySink({ data: ['/n'] })
    const eventsOf = (each: typeof sink) => ({ events: { sinks: [each], takeoverAfter: 10_000 } })
    const { world, at, run, pass, settle, waiting } = await lagging({ eu: eventsOf(stuck), us: eventsOf(sink) })
    stuck.state = 'down'
    const { id, handle } = await run(at('eu').create({ n: 1 }, { subject: 'ada' }))
    await run(at('eu').update(id, { n: 2 }))
    await run(at('eu').end(id))
    await pass(2_000)
    expect(at('us').status().tombstones).toBe(1)
    expect(await at('us').get(waiting.id, { read: 'local' })).toBeUndefined()
    await settle()
    world.regions.get('eu')!.kill()
    await pass(20_000)
    const events = sink.events.filter(({ subject }) => subject === handle)
    expect(events.filter((event) => eventKind(event) !== 'ended').map(({ data }) => data.session)).toEqual([
      { n: 1 },
      { n: 2 },
    ])
    expect(eventKind(events.at(-1)!)).toBe('ended')
    expect(events.at(-1)!.id).not.toContain(PARTIAL_SUFFIX)
    expect(events.at(-1)!.data).toMatchObject({ subject: 'ada', session: { n: 2 } })
  })
})

it('the commits to receive count down during a scan', async () => {
  const { at, logIn, cut, heal, pass } = await open()
  cut()
  await logIn(300)
  heal()
  const toReceive = []
  for (let count = 0; count < 4; count++) {
    await pass(5_000)
    toReceive.push(at('us').status().links.eu!.toReceive!)
  }
  expect(new Set(toReceive).size).toBe(4)
  expect(toReceive).toEqual(toReceive.toSorted((a, b) => b - a))
})

it('a record that needs longer than links.timeout closes no link, and a logout passes it', async () => {
  const limits = { maxSessionBytes: 500_000, maxRecordBytes: 1_000_000 }
  const { at, run, pass, logIn, settle } = await open(undefined, { eu: { limits }, us: { limits } })
  const known = (await logIn(1))[0]!
  await run(at('eu').create({ form: 'x'.repeat(450_000) }))
  await pass(1_000)
  await run(at('eu').end(known.id))
  await pass(1_000)
  expect(at('us').status()).toMatchObject({ sessions: 0, tombstones: 1 })
  await settle()
  expect(at('us').status()).toMatchObject({ sessions: 1, links: { eu: { failures: {} } } })
  expect(at('us').status().links.eu!.failures.LINK_TIMEOUT).toBeUndefined()
})
