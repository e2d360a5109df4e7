/** Checks that `CallOrder` stays cheap for a call that covers many sessions. */
import { createHook } from 'node:async_hooks'
import { expect, it } from 'vitest'
import { CallOrder } from '../../src/calls/call-order.js'

it('endAll creates no promise per session when it ends 10,000 sessions, and later calls wait for it', async () => {
  const order = new CallOrder()
  const keys = Array.from({ length: 10_000 }, (_, n) => String(n))
  let promises = 0
  const hook = createHook({
    init: (_id, type) => {
      if (type === 'PROMISE') promises++
    },
  }).enable()
  const log: string[] = []
  const ended = order.runUntilCommitted(keys, {}, async () => log.push('ended'))
  hook.disable()
  expect(promises).toBeLessThan(100)
  const again = order.runUntilCommitted(['7', '8'], {}, async () => log.push('ended again'))
  await Promise.all([order.runInOrder('7', () => log.push('read')), again, ended])
  expect(log).toEqual(['ended', 'ended again', 'read'])
  await new Promise((resolve) => setImmediate(resolve))
  expect(order.runInOrder('7', () => 'at once')).toBe('at once')
})

it('[NET-16] a read that waits behind a write also waits while that write reads its record', async () => {
  const order = new CallOrder()
  const log: string[] = []
  order.blockUntil('key', Promise.resolve())
  const write = order.runInOrder('key', () => {
    const commit = new Promise((resolve) => setImmediate(resolve)).then(() => log.push('write'))
    order.blockUntilCommitted('key', commit)
    return commit
  })
  await Promise.all([write, order.runInOrder('key', () => log.push('read'))])
  expect(log).toEqual(['write', 'read'])
})
