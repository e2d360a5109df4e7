/** While a peer is down, logouts of made-up ids take bounded space, and no logout is confirmed and then forgotten. */
import { randomBytes, randomUUID } from 'node:crypto'
import { sessionHandler } from 'sojourn/fetch'
import { sojournDriver } from 'sojourn/unstorage'
import { expect, it, onTestFinished } from 'vitest'
import { openRegions, steppedClock } from '#support/simulation/virtual-regions.js'

const BUCKET = 50_000
const HOUR = 3_600_000
const randomPart = () => randomBytes(16).toString('base64url')
const madeUpId = () => `${randomPart()}.${randomPart()}`

/** Runs a logout many times, and returns how many were confirmed. All others must fail with OVERLOADED. */
const countConfirmed = async (count: number, logOut: () => Promise<unknown>): Promise<number> => {
  let confirmed = 0
  for (let done = 0; done < count; done += 500)
    for (const result of await Promise.allSettled(Array.from({ length: Math.min(500, count - done) }, logOut)))
      if (result.status === 'fulfilled') confirmed++
      else expect(result.reason.code).toBe('OVERLOADED')
  return confirmed
}

/** Opens two regions, partitions them, and lets `eu` confirm as many logouts of made-up ids as it will. */
const afterFlood = async () => {
  const clock = steppedClock()
  const regions = await openRegions(['eu', 'us'], { ports: { clock } })
  onTestFinished(() => regions.close())
  const { eu } = regions
  const [known, rotated] = await Promise.all([eu.create({}), eu.create({})])
  await regions.settled()
  await regions.cutAll()
  const flood = (count: number) => countConfirmed(count, () => eu.end(madeUpId()))
  expect([await flood(BUCKET + 10), eu.status().tombstones]).toEqual([BUCKET, BUCKET])
  return { ...regions, regions, clock, known, rotated, flood }
}

it('[BOUND-12] beyond the limit, only logouts of unknown sessions fail, and only until all regions answer', async () => {
  const { regions, eu, us, known, rotated } = await afterFlood()
  const [refused, byHandle] = await Promise.all([us.create({}), us.create({})])
  const { id: newId } = await us.rotate(rotated.id)
  await expect(eu.end(refused.id)).rejects.toThrow(/not stored.*Repeat it when all regions answer/)
  const handle = sessionHandler({ sessions: eu, cookie: {}, signed: false }, async (_, session) => {
    await session.destroy()
    return new Response()
  })
  const logOut = async (id: string) =>
    (await handle(new Request('https://shop.test/', { headers: { cookie: `__Host-sid=${id}` } }))).status
  expect([await logOut(refused.id), await logOut(known.id)]).toEqual([503, 200])
  await eu.end(newId)
  await eu.endHandle(byHandle.handle)

  regions.heal('eu', 'us')
  await regions.settled()
  for (const { handle } of [known, rotated, byHandle]) expect(await us.isLive(handle)).toBe(false)
  expect([await eu.end(madeUpId()), await eu.end(refused.id)]).toEqual([false, true])
})

it('[BOUND-12] a flood that never ends gets 10,000 logouts a day, and logins pay for their own', async () => {
  const { eu, clock, flood } = await afterFlood()
  for (let hours = 0; hours < 12; hours += 3) {
    clock.advance(3 * HOUR)
    expect(await flood(2_000)).toBe(1_250)
  }
  // Each of these logouts creates a session, which makes its key refuse new values.
  const driver = sojournDriver({ sessions: eu, deletedFor: '1m' })
  await driver.setItem(randomUUID(), 'ada')
  let deleted = 0
  for (let count = 0; count < 20; count++) deleted += await countConfirmed(1, () => driver.removeItem(randomUUID()))
  expect(deleted).toBe(2)

  // As with Passport at the Redis endpoint, each login first deletes a key that was never stored.
  clock.advance(10_000)
  for (let login = 0; login < 200; login++) {
    await eu.end(randomUUID())
    await eu.create({}, { id: randomUUID() })
  }
  expect(await flood(500)).toBe(201)
})
