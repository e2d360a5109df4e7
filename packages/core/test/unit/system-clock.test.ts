/** The timers of the real clock. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../src/ports/system.js'

it('a timer whose time has passed gets no negative delay, about which Node.js would warn', () => {
  const setTimer = vi.spyOn(globalThis, 'setTimeout')
  onTestFinished(() => setTimer.mockRestore())
  systemClock.after(-0.5, () => {}).cancel()
  expect(setTimer).toHaveBeenLastCalledWith(expect.any(Function), 0)
})

it("work that is due soon does not wait for a test's fake timers", async () => {
  vi.useFakeTimers({ toFake: ['setImmediate'] })
  onTestFinished(() => void vi.useRealTimers())
  await expect(new Promise((resolve) => systemClock.soon(() => resolve('ran')))).resolves.toBe('ran')
})
