/** A save copies only the items that a request has changed. */
import { type AppSession, SessionMiddleware, snapshotOf } from '@sojourn/middleware'
import { expect, onTestFinished, test } from 'vitest'
import { openRegions } from '#support/regions/region.js'

const line = (id: number) => ({ id, quantity: 1, options: { size: 'M' }, tags: ['new'] })
type Line = ReturnType<typeof line>

test.each<[string, (cart: Line[]) => unknown, number]>([
  ['an addition', (cart) => cart.push(line(4)), 4],
  ['an addition at the front', (cart) => cart.unshift(line(4)), 4],
  ['a removal', (cart) => cart.splice(1, 1), 3],
  ['a change', (cart) => cart[1]!.quantity++, 3],
  ['a nested change', (cart) => Object.assign(cart[1]!.options, { size: 'L' }), 3],
  ['a new field', (cart) => Object.assign(cart[1]!, { note: 'gift' }), 3],
  ['a deleted field', (cart) => Reflect.deleteProperty(cart[1]!, 'tags'), 3],
  ['a longer array', (cart) => Object.assign(cart[1]!.tags, { length: 2 }), 3],
  ['an equal object in the place of another', (cart) => Object.assign(cart[1]!, { options: { size: 'M' } }), 4],
  ['a hidden toJSON', (cart) => Object.defineProperty(cart[1]!, 'toJSON', { value: () => 1 }), 3],
])('a snapshot of an array copies only the changed items and shares the others, after %s', (_, change, count) => {
  const session = { cart: [0, 1, 2, 3].map(line) }
  const base = snapshotOf(session)
  change(session.cart)
  const cart = snapshotOf(session, base).data.cart as Line[]
  expect(cart).toEqual(JSON.parse(JSON.stringify(session.cart)))
  expect(cart.filter((item) => (base.data.cart as Line[]).includes(item))).toHaveLength(count)
})

test('[LIST-4] a second save of a session can change an array item that the first save wrote as part of the whole array', async () => {
  const regions = await openRegions(['eu'])
  onTestFinished(() => regions.close())
  const middleware = new SessionMiddleware({
    sessions: regions.eu,
    cookie: { keys: ['signs the cookies of the tests, at length'] },
    counters: ['/cart/*/quantity'],
  })
  let cookie = ''
  const request = async (use: (session: AppSession) => unknown) => {
    const visit = await middleware.open({ method: 'GET', headers: { cookie } })
    const result = await use(visit.session)
    cookie = (await visit.close())[0]?.split(';')[0] ?? cookie
    return result
  }
  await request((session) => Object.assign(session, { cart: [line(0)] }))
  await request(({ cart }) => cart.push(line(1)))
  await request(async (session) => {
    session.total = session.cart.push(line(2))
    await session.save()
    session.cart[0].quantity++
  })
  expect(await request(({ cart }) => cart.map(({ quantity }: Line) => quantity))).toEqual([2, 1, 1])
})
