/** Checks that simulated connections deliver frames in order, like TCP. */
import type { Connection, ConnectionHandler } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { Network } from '../../src/machine/network.js'
import { Prng } from '../../src/machine/prng.js'
import { WorldTime } from '../../src/machine/time.js'

const handler = (received: (frame: Uint8Array) => void): ConnectionHandler => ({
  opened() {},
  received,
  drained() {},
  closed() {},
})

const host = (machine: string) => ({
  machine,
  isAlive: () => true,
  hasPower: () => true,
  deliver: (run: () => void) => run(),
})
const options = { maxFrameBytes: 100, connectTimeoutMs: 5_000, maxHandshakes: 1, maxHandshakesPerAddress: 1 }
const sent = Array.from({ length: 50 }, (_, n) => n)

/**
 * Sends fifty one-byte frames on a new network, where rounding of times matters most, and returns their arrival order.
 */
const arrivalOrder = async (label: string): Promise<number[]> => {
  const time = new WorldTime()
  const network = new Network(time, new Prng(label), () => {})
  const wire = { latencyMs: 0.1, jitterMs: 100, bytesPerMs: 10_000, loss: 0, duplication: 0 }
  network.setWire('eu', 'us', wire)
  network.setWire('us', 'eu', wire)
  const received: number[] = []
  let accepted: Connection | undefined
  await network.transport(host('us')).listen(
    { host: 'us', port: 1 },
    (connection) => {
      accepted = connection
      return handler(() => {})
    },
    options,
  )
  network.transport(host('eu')).dial(
    'ws://us:1',
    handler((frame) => received.push(frame[0]!)),
    options,
  )
  await time.advance(5_000, () => accepted !== undefined)
  for (const n of sent) {
    accepted!.send(Uint8Array.of(n))
    await time.advance(1 / 3)
  }
  await time.advance(5_000)
  return received
}

it('a simulated connection keeps the order of frames that queue up behind a delayed one', async () => {
  for (let world = 0; world < 50; world++) expect(await arrivalOrder(`world ${world}`)).toEqual(sent)
})
