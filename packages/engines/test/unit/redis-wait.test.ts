/** The warning about a `?wait=` that leaves no replica to spare. */
import { expect, it, vi } from 'vitest'

it.each([
  [1, 'role:master\r\nconnected_slaves:1', 1],
  [2, 'role:master\r\nconnected_slaves:1', 1],
  [1, 'role:master\r\nconnected_slaves:2', 0],
  [0, 'role:master\r\nconnected_slaves:0', 0],
  [1, 'role:slave\r\nconnected_slaves:0', 0],
  [1, 'role:master', 0],
])('?wait=%i on a server with %j prints %i warnings', async (wait, info, count) => {
  vi.resetModules()
  const { warnIfWaitNeedsAll } = await import('../../src/redis/connection.js')
  using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  warnIfWaitNeedsAll(wait, info)
  expect(warned).toHaveBeenCalledTimes(count)
})
