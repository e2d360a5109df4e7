/** Tests the schedule on which deleted data is erased from disk. */
import type { CompleteStorage } from '@sojourn/store'
import { expect, it } from 'vitest'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { Erasure } from '../../src/records/erasure.js'

const HOUR = 3_600_000

it('[ERASE-1] setting the clock back during an erasure of deleted data does not postpone the next erasure', async () => {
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
      after: (delayMs, callback) => time.schedule(delayMs, callback),
      soon: (callback) => void time.schedule(0, callback),
      endOfTurn: (callback) => void time.schedule(0, callback),
    },
    intervalMs: 12 * HOUR,
    checkpoint: async () => {},
    readers: { release: async () => {}, isRetaining: false },
    head: () => 1,
    onError: (error) => expect.unreachable(String(error)),
  })
  await erasure.start()
  await time.advance(HOUR)
  expect(erased).toBe(1)
  await time.advance(13 * HOUR)
  erasure.close()
  expect(erased).toBe(2)
})
