/** The timeout of a `SojournStore` call. */
import { systemClock } from '@sojourn/core'
import { expect, it } from 'vitest'
import { ResultDelivery } from '../../../packages/middleware/src/store/answers.js'

it('a caller that is answered at once gets the error of its callback, which does not end the process', () => {
  const callback = () => {
    throw new RangeError('an invalid status')
  }
  expect(() => new ResultDelivery(systemClock, () => 1).deliver(callback, () => 'renewed')).toThrow(RangeError)
})

it('a call of SojournStore waits as much longer as a slow database makes the region wait', async () => {
  const delays: number[] = []
  const after: typeof systemClock.after = (ms, callback) => {
    delays.push(ms)
    return systemClock.after(0, callback)
  }
  const delivery = new ResultDelivery({ ...systemClock, after }, () => (delays.length === 0 ? 6_000 : 15_000))
  await expect(delivery.deliver(undefined, () => new Promise(() => {}))).rejects.toThrow('within 15000 ms')
  expect(delays).toEqual([6_000, 9_000])
})
