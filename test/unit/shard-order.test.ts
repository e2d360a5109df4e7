import { expect, it } from 'vitest'
// Internal to its package.
import { type OrderedCall, ShardOrder } from '../../packages/region/src/routing/shard-order.js'

const touch = (id: unknown): OrderedCall => ({ name: 'touch', args: [id] })

it('[NET-16] an owner that has not answered gets one call a session, and one that has gets all', () => {
  const order = new ShardOrder()
  const [first, second, third, other] = [touch('a'), touch('a'), touch('a'), touch('b')]
  expect([first, second, third, other].map((call) => order.admit(call, 'new'))).toEqual([true, false, false, true])
  order.confirm('new')
  order.leave(first)
  expect([third, second, third].map((call) => order.admit(call, 'new'))).toEqual([false, true, true])
})

it('[NET-16] calls that the previous owner may refuse come before later ones', () => {
  const order = new ShardOrder()
  const [first, invalid, second, late] = [touch('a'), touch(undefined), touch('a'), touch('a')]
  order.confirm('old')
  for (const call of [first, invalid, second]) expect(order.admit(call, 'old')).toBe(true)
  expect(order.isClear('new', 'get', () => ['a'])).toBe(false)
  expect(order.isClear('new', 'get', () => ['b'])).toBe(true)
  expect([late, second, first].map((call) => order.admit(call, 'new'))).toEqual([false, false, true])
  for (const call of [first, invalid, second, late]) order.leave(call)
  expect(order.isClear('new', 'get', () => ['a'])).toBe(true)
})
