import { createHook } from 'node:async_hooks'
import { expect, it } from 'vitest'
import { CallOrder } from '../../src/calls/call-order.js'

it('[NET-16] an end of very many sessions makes no promise for each of them, and later calls wait for it', async () => {
  const order = new CallOrder()
  const keys = Array.from({ length: 10_000 }, (_, n) => String(n))
  let promises = 0
  const hook = createHook({
    init: (_id, type) => {
      if (type === 'PROMISE') promises++
    },
  }).enable()
  const told: string[] = []
  const ended = order.late(keys, {}, async () => told.push('ended'))
  hook.disable()
  expect(promises).toBeLessThan(100)
  const again = order.late(['7', '8'], {}, async () => told.push('ended again'))
  await Promise.all([order.next('7', () => told.push('read')), again, ended])
  expect(told).toEqual(['ended', 'ended again', 'read'])
  await new Promise((resolve) => setImmediate(resolve))
  expect(order.next('7', () => 'at once')).toBe('at once')
})
