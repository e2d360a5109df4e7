/** The point from which a store lets nothing delay its purges. */
import { expect, it } from 'vitest'
import { Room } from '../../src/journal/room.js'

it.each([
  [false, [undefined, undefined]],
  [false, [1_000, 251]],
  [true, [1_000, 250]],
  [false, [1_000, 250, 600]],
  [true, [1_000, 0, 1_000]],
])('space is short (%s) after these free bytes: %j', (isShort, measurements) => {
  const remaining = [...measurements]
  const rows = { freeBytes: () => remaining.shift() }
  const room = new Room({ rows, journal: { bytes: 0 }, clock: { monotonic: () => 0 }, failed() {} } as never, () => 0)
  while (remaining.length > 0) room.measure()
  expect(room.isShort).toBe(isShort)
})

it.each([
  [false, 499],
  [true, 500],
])('1,000 free bytes are used up (%s) by %i bytes of rows that wait for a checkpoint', (isFull, changedBytes) => {
  const context = {
    rows: { freeBytes: () => 1_000 },
    journal: { bytes: 0 },
    clock: { monotonic: () => 0 },
    failed() {},
  }
  const room = new Room(context as never, () => changedBytes)
  room.measure()
  expect(room.isFull).toBe(isFull)
})
