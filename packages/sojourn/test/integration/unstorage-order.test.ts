/** The order of calls on one key of unstorage. */
import { deferred, SojournError } from '@sojourn/core/internal'
import { KeyCallOrder } from '@sojourn/middleware'
import * as fc from 'fast-check'
import { sojournDriver } from 'sojourn/unstorage'
import { expect, it } from 'vitest'
import { regionOfTest } from '#support/adapters/session-app.js'

it('calls on one key that are not awaited take effect in their order', async () => {
  const driver = sojournDriver({ sessions: (await regionOfTest()).sessions, ttl: 600 })
  let keyCount = 0
  const hasOrderedResults = async (steps: string[]) => {
    const key = `key-${keyCount++}`
    let value: string | null = 'first'
    await driver.setItem(key, value)
    const calls = [...steps, 'get'].map((step, index) => {
      if (step === 'get') return expect(driver.getItem(key)).resolves.toBe(value)
      value = step === 'set' ? `value ${index}` : null
      return value === null ? driver.removeItem(key) : driver.setItem(key, value)
    })
    await Promise.all(calls)
    expect(await driver.getItem(key)).toBe(value)
  }
  const steps = fc.array(fc.constantFrom<string>('get', 'set', 'remove'), { maxLength: 8 })
  await fc.assert(fc.property(steps, hasOrderedResults), { examples: [[['remove', 'set']]], numRuns: 30 })
})

const never = () => deferred().promise

it('a read that never ends holds up neither other reads nor other keys, and few writes wait for it', async () => {
  const order = new KeyCallOrder()
  void order.run('a', 'read', never)
  expect(await order.run('a', 'read', async () => 1)).toBe(1)
  for (let count = 1; count < 10_000; count++) void order.run('a', 'write', never)
  await expect(order.run('a', 'write', never)).rejects.toMatchObject({ code: 'OVERLOADED' })
  expect(await order.run('b', 'write', async () => 2)).toBe(2)
})

it.each([
  ['TIMEOUT', 'rejected'],
  ['SESSION_TOO_LARGE', 'fulfilled'],
] as const)('after a write fails with %s, the calls that waited are %s, and later ones run', async (code, status) => {
  const order = new KeyCallOrder()
  const write = () => order.run('a', 'write', async () => {})
  const later = order.run('a', 'write', () => Promise.reject(new SojournError(code, 'in a test'))).catch(write)
  const results = await Promise.allSettled([write(), write(), write(), later])
  expect(results.map((result) => result.status)).toEqual([status, status, status, 'fulfilled'])
})
