/** Tests the schedule on which deleted data is erased from disk. */
import type { CompleteStorage } from '@sojourn/store'
import { expect, it } from 'vitest'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { Erasure, type ErasureContext } from '../../src/records/erasure.js'

const HOUR = 3_600_000

it('setting the clock back during an erasure of deleted data does not postpone the next erasure', async () => {
  const time = new WorldTime()
  let ahead = 240 * HOUR
  let erased = 0
  const rows = {
    get: () => undefined,
    write: async () => {},
    async compact() {
      erased++
      ahead = 0
      erasure.onDataReplaced()
    },
  } as unknown as CompleteStorage['rows']
  const erasure = new Erasure({
    rows,
    clock: {
      now: () => time.wall + ahead,
      monotonic: () => time.now,
      after: (delayMs: number, callback: () => void) => time.schedule(delayMs, callback),
      soon: (callback: () => void) => void time.schedule(0, callback),
      endOfTurn: (callback: () => void) => void time.schedule(0, callback),
    },
    erasureIntervalMs: 12 * HOUR,
    checkpoint: { runNow: async () => {} },
    readers: { release: async () => {}, isRetaining: false },
    writer: { head: 1 },
    failed: (error: unknown) => expect.unreachable(String(error)),
  } as unknown as ErasureContext)
  await erasure.start()
  await time.advance(HOUR)
  expect(erased).toBe(1)
  await time.advance(13 * HOUR)
  erasure.close()
  expect(erased).toBe(2)
})
