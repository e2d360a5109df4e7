/** Past logouts, deleted counters and made-up ids take bounded space, and never stop a later call. */
import { randomBytes } from 'node:crypto'
import { afterEach, describe, expect, it } from 'vitest'
import { closeOpened, HOUR, open, temporary } from '#support/regions/replica.js'
import { openRegions, steppedClock } from '#support/simulation/virtual-regions.js'
import { remoteEngine } from '#support/stores/remote-engine.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'
const randomPart = () => randomBytes(16).toString('base64url')
const unknownHandle = (number: number) => number.toString(16).padStart(32, '0')

describe('past logouts', () => {
  it('a start reads no cutoff that has been applied, and each still holds', async () => {
    const storage = remoteEngine()
    const options = { subjectKey, location: await temporary(), ports: { storage } }
    const loggedInAt = Date.now() - HOUR
    const first = await open(options)
    await Promise.all(Array.from({ length: 200 }, (_, user) => first.endSubject(`user ${user}`)))
    await until(() => [...first.runtime.store.index.unappliedCutoffKeys()].length === 0, 'the background task')
    await first.close()

    const second = await open(options)
    expect([...second.runtime.store.index.unappliedCutoffKeys()]).toEqual([])
    expect(second.status()).toMatchObject({ cutoffs: 200, cache: { entries: 0 } })
    storage.trips()
    await expect(second.create({}, { subject: 'user 7', loggedInAt })).rejects.toMatchObject({ code: 'SESSION_EXISTS' })
    expect(storage.trips().read).toBe(1)
  })

  it('the next start ends the sessions that a cutoff has left, without a call', async () => {
    const options = { subjectKey, location: await temporary(), ports: { storage: remoteEngine() } }
    const first = await open(options)
    const [read] = await Promise.all([1, 2, 3].map(() => first.create({}, { subject: 'ada' })))
    await first.runtime.subjects.close()
    await first.endSubject('ada')
    expect(first.status().sessions).toBe(3)
    await first.close()

    const second = await open(options)
    expect(await second.get(read!.id)).toBeUndefined()
    await until(() => second.status().sessions === 0, 'the other ends')
  })

  it.each([
    ['another unknown session', (count: number) => [unknownHandle(count)]],
    ['one more unknown session', (count: number) => Array.from({ length: count }, (_, at) => unknownHandle(at))],
  ])('no logout of a subject is refused because of earlier ones, even if each spares %s', async (_, unknownOf) => {
    const eu = await open({ subjectKey })
    const kept = await eu.create({}, { subject: 'ada' })
    for (let count = 1; count <= 70; count++) {
      const { id } = await eu.create({}, { subject: 'ada' })
      await eu.endSubject('ada', { except: [kept.handle, ...unknownOf(count)] })
      expect(await eu.get(id)).toBeUndefined()
    }
    expect(await eu.get(kept.id)).toBeDefined()
  })
})

it('[BOUND-12] a session takes 16 logouts with unknown secrets while a peer is away, and its own id still ends it', async () => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { ports: { clock } })
  const { eu } = regions
  const [{ id }, other] = await Promise.all([
    eu.create({}, { idleTimeout: '7d' }),
    eu.create({}, { idleTimeout: '7d' }),
  ])
  await regions.cutAll()
  const withUnknownSecret = (knownId: string) => `${knownId.split('.')[0]}.${randomPart()}`
  const ids = Array.from({ length: 16 }, () => withUnknownSecret(id))
  for (const unknownId of ids) expect(await eu.end(unknownId)).toBe(false)
  for (let day = 0; day < 3; day++) {
    await expect(eu.end(withUnknownSecret(id))).rejects.toMatchObject({ code: 'OVERLOADED', limit: 16 })
    clock.advance(24 * HOUR)
  }
  // A repeated logout takes no more space.
  expect([await eu.end(ids[0]!), eu.status().tombstones]).toEqual([false, 16])
  expect([await eu.end(withUnknownSecret(other.id)), await eu.end(id)]).toEqual([false, true])
})

describe('counters', () => {
  it('[ROOM-5] counters under changing keys do not grow their session', async () => {
    const eu = await open({ limits: { maxSessionBytes: 2_500 } })
    const { id } = await eu.create({ cart: {} })
    for (let sku = 0; sku < 500; sku++) {
      await eu.increment(id, `/cart/sku-${sku}`, 2)
      expect((await eu.get(id))!.data).toEqual({ cart: { [`sku-${sku}`]: 2 } })
      await eu.replace(id, { cart: {} })
    }
  })

  it.each([
    [16_384, 2],
    [2_500, 1],
  ])(
    '[ROOM-5] after 150 deleted counters in a session of %i bytes, two first increments give %i',
    async (maxSessionBytes, sum) => {
      await using regions = await openRegions(['eu', 'us'], { limits: { maxSessionBytes } })
      const { id } = await regions.eu.create({ cart: {} })
      for (let sku = 0; sku < 150; sku++) {
        await regions.eu.increment(id, `/cart/${sku}`, 1)
        await regions.eu.replace(id, { cart: {} })
      }
      await regions.settled()
      await regions.cutAll()
      for (const region of regions.all) await region.increment(id, '/cart/tea', 1)
      regions.healAll()
      await regions.settled()
      expect((await regions.us.get(id))!.data).toEqual({ cart: { tea: sum } })
    },
  )

  it('[ROOM-5] concurrent first increments add up, however many counters a session has', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { id } = await regions.eu.create({ cart: {} })
    await regions.settled()
    await regions.cutAll()
    for (let sku = 0; sku < 100; sku++) for (const region of regions.all) await region.increment(id, `/cart/${sku}`, 1)
    regions.healAll()
    await regions.settled()
    expect(Object.values((await regions.us.get(id))!.data.cart)).toEqual(Array(100).fill(2))
  })
})
