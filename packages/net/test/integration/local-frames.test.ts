/** The frames of a socket between two processes, and who may keep them. */
import { join } from 'node:path'
import { dialLocally, listenLocally } from '@sojourn/net'
import { expect, it, onTestFinished } from 'vitest'
import { temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

const MAX_FRAME_BYTES = 2 ** 20
const IDLE = { drained() {}, closed() {} }

/** Starts a listener that sends each frame back, and returns a function that connects to it. */
const echo = async () => {
  const path = join(await temporary(), 'echo.sock')
  const listener = await listenLocally(path, MAX_FRAME_BYTES, (connection) => ({
    ...IDLE,
    opened() {},
    received: (frame) => connection.send(frame),
  }))
  onTestFinished(() => listener.close())
  return (borrowsFrames: boolean, received: (frame: Uint8Array) => void) =>
    dialLocally(path, { ...IDLE, opened() {}, received, borrowsFrames }, MAX_FRAME_BYTES)
}

it('frames of any size arrive whole, also while other sockets read into the same buffer', async () => {
  const dial = await echo()
  const sizes = [0, 1, 3, 4_500, 70_000, 0, 300_000, MAX_FRAME_BYTES, ...Array<number>(200).fill(4_501)]
  const sockets = [true, true, false].map((borrows, socket) => {
    const sent = sizes.map((size, at) => Buffer.alloc(size, `${socket} ${at},`))
    const heard: Uint8Array[] = []
    const connection = dial(borrows, (frame) => heard.push(borrows ? Buffer.from(frame) : frame))
    for (const frame of sent) connection.send(frame)
    return { sent, heard }
  })
  await until(() => sockets.every(({ heard }) => heard.length === sizes.length), 'all frames')
  for (const { sent, heard } of sockets) expect(sent.findIndex((frame, at) => !frame.equals(heard[at]!))).toBe(-1)
})

it('a handler that borrows its frames needs no new memory for them', async () => {
  const memory: ArrayBufferLike[] = []
  const connection = (await echo())(true, ({ buffer }) => memory.push(buffer))
  for (let count = 1; count <= 30; count++) {
    connection.send(Buffer.alloc(4_500))
    await until(() => memory.length === count, 'the frame')
  }
  expect(new Set(memory).size).toBe(1)
})

it("after a handler has thrown, its socket does not get another one's frames", async () => {
  const dial = await echo()
  const heard: string[] = []
  const errors: unknown[] = []
  process.setUncaughtExceptionCaptureCallback((error) => void errors.push(error))
  onTestFinished(() => process.setUncaughtExceptionCaptureCallback(null))
  const failing = dial(true, (frame) => {
    if (heard.push(String(frame)) === 1) throw new Error('a bug')
  })
  for (const text of ['first', 'own']) failing.send(Buffer.from(text))
  await until(() => errors.length === 1, 'the error')
  let otherFrames = 0
  const other = dial(true, () => otherFrames++)
  for (const text of ['FIRST', 'NOT']) other.send(Buffer.from(text))
  await until(() => otherFrames === 2, "the other socket's frames")
  failing.send(Buffer.from('last'))
  await until(() => heard.length === 3, 'the last frame')
  expect(heard).toEqual(['first', 'own', 'last'])
})
