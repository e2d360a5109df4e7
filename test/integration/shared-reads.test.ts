/** Accepted sockets that share a read buffer behave like those that do not. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { PassThrough } from 'node:stream'
import { onChunks } from '@sojourn/net'
import { describe, expect, it } from 'vitest'

describe('reads through one buffer', () => {
  it('[REC-2] give each socket its own bytes and then its end, also with pauses', async () => {
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      const chunks: Buffer[] = []
      const isShared = onChunks(socket, (chunk) => {
        chunks.push(socket.isPaused() ? Buffer.from('read during a pause') : chunk)
        socket.pause()
        setImmediate(() => socket.resume())
      })
      socket.on('end', () => socket.end(isShared ? Buffer.concat(chunks) : 'this Node.js has other internals'))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const sent = [1, 100, 70_000, 500_000].map((length) => randomBytes(length))
    const echo = async (bytes: Buffer) => {
      const client = connect((server.address() as AddressInfo).port, '127.0.0.1').end(bytes)
      return Buffer.concat(await client.toArray()).equals(bytes)
    }
    expect(await Promise.all(sent.map(echo)).finally(() => server.close())).toEqual(sent.map(() => true))
  })

  it('leave other streams to their event', async () => {
    const stream = new PassThrough()
    const chunks: string[] = []
    expect(onChunks(stream as never, (chunk) => chunks.push(String(chunk)))).toBe(false)
    await once(stream.end('bytes'), 'end')
    expect(chunks).toEqual(['bytes'])
  })
})
