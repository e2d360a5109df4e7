/** The timers of the real clock. */
import timers from 'node:timers'
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../src/base/ports/system.js'

it('a timer whose time has passed gets no negative delay, about which Node.js would warn', async () => {
  const setTimer = vi.spyOn(timers, 'setTimeout')
  onTestFinished(() => {
    setTimer.mockRestore()
    vi.resetModules()
  })
  // A new copy of the module, which takes the spy.
  vi.resetModules()
  const { systemClock } = await import('../../src/base/ports/system.js')
  systemClock.after(-0.5, () => {}).cancel()
  expect(setTimer).toHaveBeenLastCalledWith(expect.any(Function), 0)
})

it("timers, and work that is due soon, do not wait for a test's fake timers", async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const cancelled = vi.fn()
  systemClock.after(1, cancelled).cancel()
  await expect(new Promise((resolve) => systemClock.after(1, () => resolve('ran')))).resolves.toBe('ran')
  await expect(new Promise((resolve) => systemClock.soon(() => resolve('ran')))).resolves.toBe('ran')
  expect(cancelled).not.toHaveBeenCalled()
})
