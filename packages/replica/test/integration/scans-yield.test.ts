/** Scans of all sessions let other work run: a server still answers, and its links stay open. */
import { openReplica, type Replica } from '@sojourn/replica'
import { afterAll, beforeAll, expect, it } from 'vitest'

const SESSIONS = 2_000

let eu: Replica
beforeAll(async () => {
  eu = await openReplica({ region: 'eu', location: ':memory:' })
  await Promise.all(Array.from({ length: SESSIONS }, (_, n) => eu.create({ n })))
})
afterAll(() => eu.close())

/** Counts the turns of the event loop while something runs. */
const turnsDuring = async (run: () => Promise<unknown>): Promise<number> => {
  let turns = 0
  let isOver = false
  const turn = () => {
    turns++
    if (!isOver) setImmediate(turn)
  }
  setImmediate(turn)
  await run()
  isOver = true
  return turns
}

const all = async (sessions: AsyncIterable<unknown>) => {
  for await (const _ of sessions);
}

it.each<[string, () => Promise<unknown>]>([
  [
    'digests, as `sojourn verify` asks for them',
    async () => {
      for (let slice = 0; slice < 256; slice++) await eu.digest(slice, 0)
    },
  ],
  ['a comparison with the peers', () => eu.compareDigests()],
  ['a listing', () => all(eu.sessions())],
  ['a backup', () => all(eu.rows())],
])('[CLI-2] %s: others run at least once in 256 sessions', async (_, run) => {
  expect(await turnsDuring(run)).toBeGreaterThanOrEqual(Math.floor(SESSIONS / 256))
})
