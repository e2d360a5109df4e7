/** A connection that writes the frames of one turn together. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { systemClock } from '@sojourn/core/internal'
import { dialWebSocket } from '@sojourn/net'
import { expect, it, onTestFinished } from 'vitest'
import { WebSocketServer } from 'ws'
import { until } from '#support/until.js'

const connect = async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  const firstBytes: number[] = []
  server.on('connection', (socket) => socket.on('message', (frame: Buffer) => firstBytes.push(frame[0]!)))
  await once(server, 'listening')
  let isOpen = false
  const connection = dialWebSocket(
    `ws://127.0.0.1:${(server.address() as AddressInfo).port}`,
    {
      opened() {
        isOpen = true
      },
      received() {},
      drained() {},
      closed() {},
    },
    { protocol: 'test', maxFrameBytes: 1_024, connectTimeoutMs: 120_000, clock: systemClock },
  )
  onTestFinished(() => {
    connection.destroy()
    server.close()
  })
  await until(() => isOpen, 'the connection')
  connection.batchFrames!()
  return { connection, firstBytes }
}

it.each(['the turn ends', 'close', 'destroy'] as const)(
  'batched frames leave in their order after: %s',
  async (end) => {
    const { connection, firstBytes } = await connect()
    for (const byte of [1, 2, 3]) connection.send(Uint8Array.of(byte))
    expect(connection.bufferedBytes).toBeGreaterThan(3)
    if (end !== 'the turn ends') connection[end]('done')
    await until(() => firstBytes.length === 3, 'the frames')
    expect(firstBytes).toEqual([1, 2, 3])
  },
)

it('a batch of frames does not grow with the length of its turn', async () => {
  const { connection } = await connect()
  for (let count = 0; count < 100; count++) connection.send(new Uint8Array(100))
  expect(connection.bufferedBytes).toBeLessThan(4_096)
})
