/** The default transport shows the machines behind a name one by one. */
import { systemClock } from '@sojourn/core/internal'
import { expect, it, onTestFinished } from 'vitest'
import { webSocketTransport } from '../../src/peering/connecting/websocket.js'

const OPTIONS = { maxFrameBytes: 1_024, connectTimeoutMs: 60_000, maxHandshakes: 8, maxHandshakesPerAddress: 8 }
const IDLE = { opened() {}, received() {}, drained() {}, closed() {} }
const transport = webSocketTransport(systemClock)

it('lists the addresses of a name, and takes an IP address for its only one', async () => {
  expect(await transport.addressesOf!('ws://localhost:1')).toContain('127.0.0.1')
  expect(await transport.addressesOf!('ws://[::1]:1/links')).toEqual(['::1'])
})

it('dials only the given address of a name', async () => {
  const listener = await transport.listen({ host: '127.0.0.1', port: 0 }, () => IDLE, OPTIONS)
  onTestFinished(() => listener.close())
  const opensAt = (address: string) =>
    new Promise((resolve) => {
      const handler = { ...IDLE, opened: () => resolve(true), closed: () => resolve(false) }
      transport.dial(`ws://localhost:${listener.address.port}`, handler, { ...OPTIONS, address })
    })
  expect([await opensAt('127.0.0.1'), await opensAt('::1')]).toEqual([true, false])
})
