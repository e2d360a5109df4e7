/** Two busy regions after a partition of 30 s, on a link of 1 Mbit/s with a round trip of 80 ms. */
import { Prng, RegionWorld } from '@sojourn/sim'
import { expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

const NAMES = ['eu', 'us'] as const
const BYTES_PER_MS = 125
/** In each region, 40 of the 60 requests a second write 1,300 bytes. */
const WRITTEN_PER_MS = 52
const PARTITION_MS = 30_000
const TICK_MS = 50
const USERS = 400

/** @param travelEveryMs the time between two requests of users who change their region each time, with `after` */
const catchUp = async (travelEveryMs = Number.POSITIVE_INFINITY) => {
  const wire = { latencyMs: 40, bytesPerMs: BYTES_PER_MS }
  const world = new RegionWorld(calmPlan(NAMES, { links: { maxReconnectDelay: 200 } }, wire))
  const { time, network } = world
  const random = new Prng('busy')
  const text = (length: number) => Buffer.from(random.bytes(length)).toString('base64').slice(0, length)
  world.start()
  await time.advance(3_000)
  const replicas = NAMES.map((name) => world.regions.get(name)!.replica!)
  const logIn = (home: number, length: number) =>
    world.runUntilDone(Promise.all(Array.from({ length }, () => replicas[home]!.create({ token: text(3_300) }))))
  const homes = [await logIn(0, USERS), await logIn(1, USERS)]
  const travellers = (await logIn(0, 20)).map(({ id, written }) => ({ id, written, n: 0 }))
  await time.advance(20_000)
  const seen = { stayMs: [] as number[], trips: [] as unknown[] }
  const stay = async (home: number, writes: boolean) => {
    const { id } = random.pick(homes[home]!)
    const startedAt = time.now
    await replicas[home]!.get(id)
    if (writes) await replicas[home]!.update(id, { cart: text(1_000) })
    seen.stayMs.push(time.now - startedAt)
  }
  const travel = async () => {
    const user = travellers.shift()!
    const replica = replicas[user.n % 2]!
    const shown = await replica.get(user.id, { after: user.written! }).catch(() => undefined)
    seen.trips.push(shown ? (shown.data.n ?? 0) === user.n : 'failed')
    if (shown) user.written = (await replica.update(user.id, { n: ++user.n })).written
    travellers.push(user)
  }
  const browse = async (isOver: (ms: number) => boolean, travels = false) => {
    let ms = 0
    for (; !isOver(ms) && ms < 3 * PARTITION_MS; ms += TICK_MS) {
      for (const home of [0, 1]) for (const writes of [true, true, false]) void stay(home, writes)
      if (travels && (ms + TICK_MS) % travelEveryMs === 0) void travel()
      await time.advance(TICK_MS)
    }
    return ms
  }
  const links = () => replicas.flatMap((replica) => Object.values(replica.status().links))
  const sentBefore = links()[0]!.bytes.sent
  await browse((ms) => ms >= 5_000)
  const writtenPerMs = (links()[0]!.bytes.sent - sentBefore) / 5_000
  network.cut(['eu>us', 'us>eu'], true)
  await browse((ms) => ms >= PARTITION_MS)
  network.unblockAll()
  await browse(() => links().every(({ state }) => state !== 'down'))
  seen.stayMs = []
  const catchUpMs = await browse(() => links().every(({ state, lag }) => state === 'live' && lag < 1_000), true)
  await time.advance(3_000)
  world.kill()
  expect(writtenPerMs / WRITTEN_PER_MS).toBeCloseTo(1, 1)
  const idealMs = (PARTITION_MS * writtenPerMs) / (BYTES_PER_MS - writtenPerMs)
  return { ...seen, slowdown: catchUpMs / idealMs }
}

it('users who stay in their region do not wait for a backlog, nor does it wait for them', async () => {
  const { stayMs, slowdown } = await catchUp()
  expect(stayMs.filter((ms) => ms > 300).length / stayMs.length).toBeLessThan(0.01)
  expect(Math.max(...stayMs.slice(120))).toBeLessThan(10)
  expect(slowdown).toBeLessThan(1.3)
})

it('users who alternate between the regions see each of their writes during a backlog', async () => {
  const { trips, slowdown } = await catchUp(150)
  expect([trips.length > 150, new Set(trips)]).toEqual([true, new Set([true])])
  expect(slowdown).toBeLessThan(1.3)
})
