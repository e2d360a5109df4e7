/** `endSignal` in the processes of a region and between regions, in virtual time. */
import type { SessionApi } from '@sojourn/core'
import { MAX_RECENT_ENDS, sleep } from '@sojourn/core/internal'
import { endSignal } from 'sojourn/express'
import { expect, it, onTestFinished, vi } from 'vitest'
import { aborted, socketsOf } from '#support/adapters/signals.js'
import { heldBytes } from '#support/heap.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { VirtualProcesses } from '#support/simulation/virtual-processes.js'
import { openRegions } from '#support/simulation/virtual-regions.js'

const SECOND_MS = 1_000
const subjectKey = 'a key for subjects, of the tests'

const twoRegions = async (options: Parameters<typeof openRegions<'eu' | 'us'>>[1] = {}) => {
  const regions = await openRegions(['eu', 'us'], options)
  onTestFinished(() => regions.close())
  const { clock } = regions.us.runtime.settings.ports
  return { regions, clock, socket: socketsOf(regions.us, clock) }
}

const oneRegion = async () => {
  const regions = await openRegions(['us'])
  onTestFinished(() => regions.close())
  const { us } = regions
  const { clock } = us.runtime.settings.ports
  return { us, clock, socket: socketsOf(us, clock) }
}

it.each(Array.from({ length: runs(20) }, (_, seed) => seed))(
  "an end signal aborts within a second of its session's end, even if a shard moves (seed %i)",
  async (seed) => {
    const random = seeded(seed)
    const world = new VirtualProcesses(`signals ${seed}`, { shards: 2 ** random.below(3), subjectKey })
    onTestFinished(() => world.close())
    const [a, b, c] = [await world.open('a'), await world.open('b'), await world.open('c')]
    await world.after(1_500)
    const openers = [b, c].map(({ region, process }) => socketsOf(region, process.clock))
    const now = () => c.process.clock.now()
    const faultMs = random.below(3_000)
    const fault = world.after(faultMs).then(() => (random.below(2) === 0 ? a.process.kill(true) : a.region.close()))
    // Otherwise, only its own signal would refer to a waiting socket, and the garbage collector could take both.
    const held: object[] = []
    const live = async (n: number) => {
      const { region } = random.below(2) === 0 ? b : c
      const { id, handle } = await region.create({}, { subject: `user ${n}` })
      const socket = await openers[random.below(2)]!(id)
      held.push(socket)
      await world.after(random.below(3_000))
      expect(socket.signal.aborted).toBe(false)
      const ends = [
        () => region.endHandle(handle).then(now),
        () => region.endSubject(`user ${n}`).then(now),
        () => region.touch(id, { idleTimeout: `${300 + random.below(900)}ms` }).then((session) => session!.expiresAt),
        () => region.rotate(id).then(() => undefined),
      ]
      const endsAt = await ends[n % ends.length]!()
      if (endsAt === undefined) return socket
      await aborted(socket.signal)
      expect(now() - endsAt).toBeGreaterThan(-5)
      expect(now() - endsAt).toBeLessThan(SECOND_MS)
      return socket
    }
    const sockets = await Promise.all(Array.from({ length: 16 }, (_, n) => live(n)))
    await fault
    expect(held).toHaveLength(sockets.length)
    await world.after(SECOND_MS)
    expect(sockets.map(({ signal }) => signal.aborted)).toEqual(sockets.map((_, n) => n % 4 !== 3))
  },
)

it("an end signal aborts within a second after another region's logout or shorter timeout arrives", async () => {
  const { regions, clock, socket } = await twoRegions()
  const made = await Promise.all([0, 1, 2].map(() => regions.eu.create({})))
  await regions.settled()
  const sockets = await Promise.all(made.map(({ id }) => socket(id)))
  const ended = async () => (await sleep(clock, SECOND_MS)) ?? sockets.map(({ signal }) => signal.aborted)
  await ended()
  await regions.eu.end(made[0]!.id)
  expect(await ended()).toEqual([true, false, false])
  await regions.cut('eu', 'us')
  await regions.eu.touch(made[1]!.id, { idleTimeout: '1s' })
  for (const _ of 'abc') expect(await ended()).toEqual([true, false, false])
  regions.heal('eu', 'us')
  await regions.settled()
  expect(await ended()).toEqual([true, true, false])
})

it("end signals share one poll, and still abort if the shard's list of recent ends overflows", async () => {
  const { us, clock, socket } = await oneRegion()
  const made = await Promise.all(Array.from({ length: 300 }, () => us.create({})))
  const sockets = await Promise.all(made.map(({ id }) => socket(id)))
  await sleep(clock, SECOND_MS)
  const [isLive, recentEnds] = [vi.spyOn(us, 'isLive'), vi.spyOn(us, 'recentEnds')]
  await sleep(clock, 2 * SECOND_MS)
  expect([isLive.mock.calls.length, recentEnds.mock.calls.length]).toEqual([0, 5])

  recentEnds.mockRejectedValue(new Error('away'))
  await us.end(made[0]!.id)
  await us.end(made[299]!.id)
  for (let n = 0; n < MAX_RECENT_ENDS; n++)
    us.runtime.events.emit('ended', { handle: made[299]!.handle, origin: 'local', reason: 'logout' })
  await sleep(clock, SECOND_MS)
  expect(sockets.filter(({ signal }) => signal.aborted)).toEqual([])
  recentEnds.mockRestore()
  await sleep(clock, SECOND_MS)
  expect(sockets.flatMap(({ signal }, at) => (signal.aborted ? at : []))).toEqual([0, 299])
})

it('an end signal is kept as long as its request or socket, or without either until its session ends', async () => {
  const { us, clock, socket } = await oneRegion()
  const closed: string[] = []
  const listen = async (name: string, keep: (opened: Awaited<ReturnType<typeof socket>>) => unknown) => {
    const { id } = await us.create({})
    const opened = await socket(id, name === 'unknown' ? null : {})
    expect(endSignal(opened.session)).toBe(opened.signal)
    const kept = keep(opened)
    const signal = name === 'given' ? endSignal(opened.session, kept as object) : opened.signal
    signal.addEventListener('abort', () => closed.push(name))
    return kept
  }
  const kept = [
    await listen('connection', ({ request }) => request.socket),
    await listen('request', ({ request }) => Object.assign(request, { socket: null })),
    await listen('given', () => ({})),
    await listen('unknown', () => undefined),
    await listen('released', () => undefined),
  ]
  await sleep(clock, SECOND_MS)
  await heldBytes()
  await us.endAll()
  await sleep(clock, SECOND_MS)
  expect([closed.sort(), kept.length]).toEqual([['connection', 'given', 'request', 'unknown'], 5])

  await listen('released', () => undefined)
  await sleep(clock, SECOND_MS)
  await heldBytes()
  await sleep(clock, SECOND_MS)
  const recentEnds = vi.spyOn(us, 'recentEnds')
  await sleep(clock, SECOND_MS)
  expect(recentEnds).not.toHaveBeenCalled()
})

it("with reuse: 'end', a session ends if two holders of one id each keep rotating it", async () => {
  const { regions, clock } = await twoRegions({ reuse: 'end' })
  const { id, handle } = await regions.eu.create({})
  await regions.settled()
  const [owner, thief] = await Promise.all([regions.eu.rotate(id), regions.us.rotate(id)])
  await sleep(clock, 2 * SECOND_MS)
  await regions.us.rotate(thief.id)
  await regions.settled()
  expect(await regions.us.isLive(handle)).toBe(true)
  await regions.eu.rotate(owner.id)
  await sleep(clock, SECOND_MS)
  expect(await regions.us.isLive(handle)).toBe(false)
})

it.each(Array.from({ length: runs(10) }, (_, seed) => seed))(
  'a client that rotates its id in two regions at once is never reported for id reuse (seed %i)',
  async (seed) => {
    const random = seeded(seed)
    const { regions, clock } = await twoRegions()
    const grace = [500, 2_000][random.below(2)]!
    const reused = vi.fn()
    for (const replica of regions.all) replica.on('reused', reused)
    const anywhere = (): SessionApi => regions.all[random.below(2)]!
    let { id } = await regions.eu.create({})
    for (let round = 0; round < 8; round++) {
      await sleep(clock, 5 + random.below(2) * random.below(2 * grace))
      const rotate = () => sleep(clock, random.below(grace)).then(() => anywhere().rotate(id, { grace }))
      const answers = await Promise.all(Array.from({ length: 1 + random.below(4) }, rotate))
      id = answers[random.below(answers.length)]!.id
    }
    expect(reused).not.toHaveBeenCalled()
  },
)
