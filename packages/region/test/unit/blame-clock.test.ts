/** The clock by which a process judges the silence of others. */
import { blameClockOf } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { SimulatedProcess } from '../../../sim/src/machine/host.js'
import { MachineClock, WorldTime } from '../../../sim/src/machine/time.js'

const start = () => {
  const time = new WorldTime()
  const host = new SimulatedProcess({ name: 'eu', time, clock: new MachineClock(time, 0), network: undefined! })
  const clock = blameClockOf(host.clock)
  const firedAt: number[] = []
  const timer = clock.after(3_000, () => firedAt.push(time.now))
  const block = async (ms: number) => {
    host.pause()
    await time.advance(ms)
    host.resume()
    await time.advance(0)
  }
  return { time, clock, firedAt, timer, block }
}

it('a timeout is on time in a process that runs', async () => {
  const { time, firedAt } = start()
  await time.advance(60_000)
  expect(firedAt).toEqual([3_000])
})

it('a block counts as a quarter of a second', async () => {
  const { time, clock, firedAt, block } = start()
  await block(20_000)
  expect([clock.monotonic(), firedAt]).toEqual([250, []])
  await time.advance(60_000)
  expect(firedAt).toEqual([22_750])
})

it('a timeout still ends in a process that never stops blocking', async () => {
  const { firedAt, block } = start()
  for (let turn = 0; turn < 12; turn++) await block(5_000)
  expect(firedAt).toEqual([60_000])
})

it('a cancelled timeout leaves no timer', async () => {
  const { time, timer } = start()
  timer.cancel()
  await time.advance(60_000)
  expect(time.eventCount).toBe(0)
})
