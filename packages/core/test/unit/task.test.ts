/** `Task`, the lifecycle of background work, and exponential backoff. */
import { backoffMs, Task } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'

/** A clock whose timers never fire. */
const clock = { after: () => ({ cancel() {}, hold() {}, release() {} }) }

describe('Task', () => {
  it('a task ends its sleeps when it is woken or closed', async () => {
    const task = new Task(clock)
    const [woken] = [task.sleep(1), task.wake()]
    await expect(woken).resolves.toBeUndefined()
    await expect(Promise.all([task.sleep(1), task.close(), task.sleep(1)])).resolves.toHaveLength(3)
  })

  it('a task aborts its signal when it is closed, even if the signal is first read afterwards', () => {
    const [early, late] = [new Task(clock), new Task(clock)]
    const { signal } = early
    expect(signal.aborted).toBe(false)
    for (const task of [early, late]) task.close()
    for (const each of [signal, late.signal]) expect(() => each.throwIfAborted()).toThrow('REPLICA_CLOSED')
  })
})

it('backoffMs doubles the delay with each failure, up to its limit', () => {
  expect([1, 2, 3, 2_000].map((failures) => backoffMs(failures, 25, 80))).toEqual([25, 50, 80, 80])
})
