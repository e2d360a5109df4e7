/** Checks that scans of all sessions yield to the event loop, so that a server stays responsive. */
import { openReplica, type Replica } from '@sojourn/replica'
import { afterAll, beforeAll, expect, it } from 'vitest'

const SESSIONS = 2_000

let eu: Replica
beforeAll(async () => {
  eu = await openReplica({ region: 'eu', location: ':memory:' })
  await Promise.all(Array.from({ length: SESSIONS }, (_, n) => eu.create({ n })))
})
afterAll(() => eu.close())

/** Counts the ticks of the event loop while `run` is in progress. */
const ticksDuring = async (run: () => Promise<unknown>): Promise<number> => {
  let ticks = 0
  let isOver = false
  const tick = () => {
    ticks++
    if (!isOver) setImmediate(tick)
  }
  setImmediate(tick)
  await run()
  isOver = true
  return ticks
}

const all = async (sessions: AsyncIterable<unknown>) => {
  for await (const _ of sessions);
}

it.each<[string, () => Promise<unknown>]>([
  [
    'computing digests for `sojourn verify`',
    async () => {
      for (let slice = 0; slice < 256; slice++) await eu.digest(slice, 0)
    },
  ],
  ['a comparison with the peers', () => eu.compareDigests()],
  ['a listing', () => all(eu.sessions())],
  ['a backup', () => all(eu.rows())],
])('%s yields to the event loop at least once per 256 sessions', async (_, run) => {
  expect(await ticksDuring(run)).toBeGreaterThanOrEqual(Math.floor(SESSIONS / 256))
})
