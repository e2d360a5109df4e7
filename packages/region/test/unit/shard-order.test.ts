/** The order in which waiting calls are sent to the owner of a shard. */
import { Call } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
// Internal to its package.
import { type CallPosition, ShardOrder } from '../../src/shards/router.js'

const [OLD, NEW] = [{}, {}]
const UNLINKED = { older: undefined, newer: undefined }
const touch = (id: unknown): CallPosition => ({ ...UNLINKED, call: new Call('touch', [id]) })
const get = (id: string) => new Call('get', [id])

it("[NET-16] a shard's owner gets one call per session at a time until it has answered, and then all calls at once", () => {
  const order = new ShardOrder('p 0')
  const [first, second, third, other] = [touch('a'), touch('a'), touch('a'), touch('b')]
  expect([first, second, third, other].map((call) => order.admit(call, NEW))).toEqual([true, false, false, true])
  order.confirm(NEW)
  order.leave(first)
  expect([third, second, third].map((call) => order.admit(call, NEW))).toEqual([false, true, true])
})

it("[NET-16] calls that a shard's previous owner may refuse are retried before later calls are sent", () => {
  const order = new ShardOrder('p 0')
  const [first, invalid, second, late] = [touch('a'), touch(undefined), touch('a'), touch('a')]
  order.confirm(OLD)
  for (const call of [first, invalid, second]) expect(order.admit(call, OLD)).toBe(true)
  expect(order.canSendNow(NEW, get('a'))).toBe(false)
  expect(order.canSendNow(NEW, get('b'))).toBe(true)
  expect([late, second, first].map((call) => order.admit(call, NEW))).toEqual([false, false, true])
  for (const call of [first, invalid, second, late]) order.leave(call)
  expect(order.canSendNow(NEW, get('a'))).toBe(true)
})

it('a call that ends many sessions waits for all earlier calls, and all later ones wait for it', () => {
  const order = new ShardOrder('p 0')
  const woken: string[] = []
  const named = (name: string, call: Call): CallPosition => ({ ...UNLINKED, call, wake: () => woken.push(name) })
  const create = named('create', new Call('create', [{}]))
  const end = named('end', new Call('endSubject', ['ada']))
  const later = named('later', get('b'))
  expect([create, end, later].map((call) => order.admit(call, NEW))).toEqual([true, false, false])
  expect(order.canSendNow(NEW, get('c'))).toBe(false)
  order.confirm(NEW)
  order.leave(create)
  expect([later, end, later].map((call) => order.admit(call, NEW))).toEqual([false, true, true])
  expect(woken).toEqual(['end', 'later'])
})
