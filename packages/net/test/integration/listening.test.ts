/** Listeners on hosts that get in their way. */
import { createServer } from 'node:http'
import { Server } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { listenLocally, listenOn } from '@sojourn/net'
import { expect, it, onTestFinished, vi } from 'vitest'

it.each([
  ['under Passenger, a listener avoids the replaced `listen` of HTTP servers', true],
  ["without Passenger, a listener uses its server's own `listen`, as Bun requires", false],
])('%s', async (_, isPassenger) => {
  if (isPassenger) vi.stubGlobal('PhusionPassenger', {})
  onTestFinished(() => void vi.unstubAllGlobals())
  await using server = createServer()
  const listen = vi.spyOn(server, 'listen')
  const { port } = await listenOn(server, { name: 'processes', option: 'processes.port', host: '127.0.0.1', port: 0 })
  expect(port).toBeGreaterThan(0)
  expect(listen).toHaveBeenCalledTimes(isPassenger ? 0 : 1)
})

it('the error for a folder that cannot hold a socket names the remedy', async () => {
  using _listen = vi.spyOn(Server.prototype, 'listen').mockImplementation(() => {
    throw new Error('listen EPERM')
  })
  await expect(listenLocally(join(tmpdir(), 'shared.sock'), 1, () => expect.unreachable())).rejects.toThrow(
    /^STORE_FAILED.*EPERM.*set location to a local disk/,
  )
})
