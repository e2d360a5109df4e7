/** Timestamps and operation numbers at the end of their ranges. */
import {
  compareTimestamps,
  decodeRecord,
  diff,
  encodeRecord,
  isSojournError,
  mutate,
  newIdleDeadline,
  nextTimestamp,
} from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { createdFold } from '#support/documents/worlds.js'

const ACTOR = '0a'.repeat(16)
const OTHER = '0b'.repeat(16)
const MOST = 2 ** 31
const LATEST = 8.64e15 / 2

describe('HLC timestamps', () => {
  it("nextTimestamp takes the clock's time if that is later than the previous timestamp, and otherwise counts up", () => {
    const timestamp = { time: 1_000, count: 7, actor: OTHER }
    expect(nextTimestamp(timestamp, 1_001, ACTOR)).toEqual({ time: 1_001, count: 0, actor: ACTOR })
    for (const now of [1_000, 999, 0, -1])
      expect(nextTimestamp(timestamp, now, ACTOR)).toEqual({ time: 1_000, count: 8, actor: ACTOR })
  })

  it('nextTimestamp moves on by a millisecond when the count is exhausted', () => {
    expect(nextTimestamp({ time: 1_000, count: MOST - 1, actor: OTHER }, 0, ACTOR).count).toBe(MOST)
    const last = { time: 1_000, count: MOST, actor: OTHER }
    const next = nextTimestamp(last, 0, ACTOR)
    expect(next).toEqual({ time: 1_001, count: 0, actor: ACTOR })
    expect(compareTimestamps(last, next)).toBeLessThan(0)
  })
})

const live = { idle: newIdleDeadline(1_000, 0, ACTOR), limit: { createdAt: 0, deadline: 1_000, retainUntil: 1_000 } }
const read = (change: Partial<typeof live>) =>
  decodeRecord(encodeRecord({ kind: 'live', ...live, ...change, document: createdFold({ a: 1 }, ACTOR) }))
const refused = expect.objectContaining({ code: 'RECORD_INVALID' })

describe('time limits in records', () => {
  it.each(['createdAt', 'deadline', 'retainUntil'] as const)(
    'a record is refused if the %s of its lifetime exceeds the latest representable time',
    (name) => {
      expect(read({ limit: { ...live.limit, [name]: LATEST } })).toMatchObject({ limit: { [name]: LATEST } })
      expect(() => read({ limit: { ...live.limit, [name]: LATEST + 1 } })).toThrow(refused)
    },
  )

  it.each(['time', 'count'] as const)('a record is refused if the %s of a timestamp exceeds its maximum', (name) => {
    const most = name === 'time' ? LATEST : MOST
    const at = (value: number) => ({ idle: { ...live.idle, timestamp: { ...live.idle.timestamp, [name]: value } } })
    expect(read(at(most))).toMatchObject({ idle: { timestamp: { [name]: most } } })
    expect(() => read(at(most + 1))).toThrow(refused)
  })
})

describe('operation numbers', () => {
  it('a document refuses a change and stays unchanged when its operation numbers are exhausted', () => {
    const document = createdFold({ a: 1 }, ACTOR)
    const at = (maxOp: number) => ({ ...document, seen: new Map([[ACTOR, { seq: 1, maxOp }]]) })
    const edits = diff({ a: 1 }, { a: 2 }, { maxDepth: 4 })
    expect(mutate(at(MOST - 1), ACTOR, edits)?.fold.seen.get(ACTOR)).toEqual({ seq: 2, maxOp: MOST })
    const full = at(MOST)
    const before = structuredClone(full.seen)
    expect(() => mutate(full, ACTOR, edits)).toThrow(
      expect.toSatisfy((error) => isSojournError(error) && error.code === 'SESSION_TOO_LARGE'),
    )
    expect(full.seen).toEqual(before)
  })
})
