/** The pure functions that decide what a call or a peer's item does to a record. */
import type { Data, Decision, DecisionOrRefusal, Edit, Item, LiveRecord, SessionRecord } from '@sojourn/core/internal'
import {
  applyItem,
  applyRecord,
  changeSession,
  createDocument,
  createSession,
  createSuccessorSession,
  EMPTY_FOLD,
  encodeRecord,
  endSession,
  materialize,
  touchSession,
} from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'
import type { MergeContext } from '../../src/crdt/record/merge.js'

const KEY = '5e'.repeat(16)
const OURS = 'aa'.repeat(16)
const THEIRS = 'bb'.repeat(16)
const SECRET = 'cc'.repeat(16)
const T = 1_000_000
const MINUTE = 60_000
const HOUR = 60 * MINUTE
/** The deadline of a written renewal of 30 minutes, a twentieth longer. */
const REACH = 31.5 * MINUTE
const writer = { author: OURS, actorFor: () => OURS }
const CONTEXT: MergeContext = { now: T }

const set = (path: string, value: string | number): Edit => ({ kind: 'set', path, value })
const dataOf = (record: SessionRecord | undefined): Data => materialize((record as LiveRecord).document).data

const decided = (made: DecisionOrRefusal): Decision => {
  if ('refusal' in made) throw made.refusal
  return made
}

const documentOf = (data: Data) => createDocument(data, OURS, { maxDepth: 8 })
const request = (data: Data) => ({
  document: documentOf(data),
  idleTimeoutMs: 30 * MINUTE,
  lifetimeMs: 24 * HOUR,
  author: OURS,
})

const created = (data: Data = { n: 1 }, now = T): LiveRecord =>
  decided(createSession(undefined, now, request(data))).next as LiveRecord

const changed = (current: SessionRecord | undefined, now: number, edits: readonly Edit[], touch = true) =>
  changeSession(current, now, {
    key: KEY,
    edit: () => edits,
    view: () => dataOf(current),
    touch,
    renewal: {},
    writer,
  })

const ended = (): SessionRecord => endSession(created(), T, END).next!
const END = { key: KEY, reason: 'logout', author: OURS, maxLifetimeMs: 30 * 24 * HOUR } as const

describe('creating a session', () => {
  test('a new session starts its idle timeout and its lifetime at the current time', () => {
    const decision = decided(createSession(undefined, T, request({ n: 1 })))
    expect(decision).toMatchObject({ item: undefined, event: { name: 'created' } })
    expect(decision.next).toMatchObject({
      kind: 'live',
      idle: { idleTimeoutMs: 30 * MINUTE, deadline: T + 30 * MINUTE, retainUntil: T + 30 * MINUTE },
      limit: { createdAt: T, deadline: T + 24 * HOUR, retainUntil: T + 24 * HOUR },
    })
    expect(dataOf(decision.next)).toEqual({ n: 1 })
  })

  test.each<[what: string, current: () => SessionRecord, now: number, state: string]>([
    ['lives', created, T, 'live'],
    ['has expired and is not purged', created, T + HOUR, 'expired'],
    ['has ended', ended, T, 'ended'],
  ])('[END-1] creating a session is refused if the id belongs to a session that %s', (_, current, now, state) => {
    const made = createSession(current(), now, request({}))
    expect(made).toMatchObject({ refusal: { code: 'SESSION_EXISTS', state } })
  })
})

describe('changing a session', () => {
  test('an update replicates its changes and the renewed idle deadline as one delta', () => {
    const now = T + 10 * MINUTE
    const decision = decided(changed(created(), now, [set('/n', 2)]))
    expect(dataOf(decision.next)).toEqual({ n: 2 })
    expect(decision.event).toEqual({ name: 'updated' })
    expect(decision.item).toMatchObject({ type: 'changes', key: KEY, idle: { deadline: now + REACH } })
    expect((decision.item as Item & { type: 'changes' }).changes).toHaveLength(1)
  })

  test('an update keeps the idle deadline if `touch` is false', () => {
    const decision = decided(changed(created(), T + 10 * MINUTE, [set('/n', 2)], false))
    expect(decision.item).toMatchObject({ type: 'changes', idle: undefined })
    expect((decision.next as LiveRecord).idle.deadline).toBe(T + 30 * MINUTE)
  })

  test('an update without edits only renews the session, and writes nothing if it was just renewed', () => {
    const record = created()
    const now = T + 10 * MINUTE
    expect(decided(changed(record, now, []))).toMatchObject({
      item: { type: 'lease', key: KEY, idle: { deadline: now + REACH } },
      event: undefined,
    })
    expect(decided(changed(record, T, [])).next).toBeUndefined()
    expect(decided(changed(record, now, [], false)).next).toBeUndefined()
  })

  test.each<[what: string, current: SessionRecord | undefined, now: number]>([
    ['is unknown', undefined, T],
    ['expires at this millisecond', created(), T + 30 * MINUTE],
    ['has ended', ended(), T],
  ])('[END-1] an update, a touch and a rotation are refused if the session %s', (_, current, now) => {
    const refused = { refusal: { code: 'SESSION_NOT_FOUND' } }
    expect(changed(current, now, [set('/n', 2)])).toMatchObject(refused)
    expect(touchSession(current, now, { key: KEY, renewal: {}, author: OURS })).toMatchObject(refused)
    expect(
      createSuccessorSession(current, now, { document: () => documentOf({}), author: OURS, secret: SECRET }),
    ).toMatchObject(refused)
  })

  test('an update succeeds one millisecond before the session expires', () => {
    expect(dataOf(decided(changed(created(), T + 30 * MINUTE - 1, [set('/n', 2)])).next)).toEqual({ n: 2 })
  })
})

describe('touching a session', () => {
  const touched = (now: number, renewal = {}) =>
    decided(touchSession(created(), now, { key: KEY, renewal, author: OURS }))

  test('a touch extends the deadline by an extra twentieth, and is written again only when that margin is used up', () => {
    const first = touched(T + 1)
    expect(first).toMatchObject({ item: { type: 'lease', idle: { deadline: T + 1 + REACH } }, event: undefined })
    const again = (now: number, renewal = {}) =>
      decided(touchSession(first.next, now, { key: KEY, renewal, author: OURS }))
    const granularity = REACH - 30 * MINUTE
    expect(again(T + 1 + granularity).next).toBeUndefined()
    expect(again(T + 2 + granularity)).toMatchObject({ item: { idle: { deadline: T + 2 + granularity + REACH } } })
    // A different timeout is written at once.
    expect(again(T + 2, { idleTimeoutMs: HOUR })).toMatchObject({ item: { idle: { idleTimeoutMs: HOUR } } })
  })

  test('[EXP-5] a touch sets the exact deadline if the granularity is 0', () => {
    expect(touched(T + 1, { granularityMs: 0 })).toMatchObject({ item: { idle: { deadline: T + 1 + 30 * MINUTE } } })
  })

  test('[EXP-2] a touch that shortens the idle timeout keeps the purge time, so a stale copy cannot revive the session', () => {
    const { next } = touched(T + 2 * MINUTE, { idleTimeoutMs: MINUTE, granularityMs: 0 })
    expect((next as LiveRecord).idle).toMatchObject({ deadline: T + 3 * MINUTE, retainUntil: T + 30 * MINUTE })
  })
})

describe('ending a session', () => {
  test('[END-1] ending a session leaves a tombstone without data that outlives every copy', () => {
    const decision = endSession(created(), T + MINUTE, END)
    expect(decision).toMatchObject({ event: { name: 'ended', reason: 'logout' }, wasVisible: true })
    expect(decision.next).toEqual({
      kind: 'ended',
      end: { reason: 'logout', timestamp: { time: T + MINUTE, count: 0, actor: OURS }, retainUntil: T + 24 * HOUR },
    })
    expect(decision.item).toMatchObject({ type: 'end', key: KEY })
  })

  test('[END-1] ending a session that is unknown here leaves a tombstone for its copies in other regions', () => {
    const decision = endSession(undefined, T, END)
    expect(decision).toMatchObject({ wasVisible: false, next: { end: { retainUntil: T + 60 * 24 * HOUR } } })
  })

  test('[END-1] ending an ended session writes nothing, and ending an expired one reports that it was not live', () => {
    expect(endSession(ended(), T, END)).toMatchObject({ next: undefined, event: undefined, wasVisible: false })
    expect(endSession(created(), T + HOUR, END)).toMatchObject({ next: { kind: 'ended' }, wasVisible: false })
  })
})

test('a session that moves to a new id keeps its lifetime and idle timeout, and gets the given data', () => {
  const now = T + 10 * MINUTE
  const { next, event } = decided(
    createSuccessorSession(created(), now, {
      document: () => documentOf({ role: 'admin' }),
      author: OURS,
      secret: SECRET,
    }),
  )
  expect(event).toEqual({ name: 'created' })
  expect(next).toMatchObject({
    idle: { idleTimeoutMs: 30 * MINUTE, deadline: now + 30 * MINUTE },
    limit: { createdAt: T, deadline: T + 24 * HOUR },
  })
  expect(dataOf(next)).toEqual({ role: 'admin' })
})

describe('writes from a peer', () => {
  const record = created()
  const theirWriter = { author: THEIRS, actorFor: () => THEIRS }
  const theirs = (current: LiveRecord, now: number, edits: readonly Edit[]) =>
    decided(
      changeSession(current, now, {
        key: KEY,
        edit: () => edits,
        view: () => dataOf(current),
        touch: true,
        renewal: {},
        writer: theirWriter,
      }),
    )

  test("[CONV-1] a peer's write is applied once, and is forwarded unchanged", () => {
    const { item } = theirs(record, T + 10 * MINUTE, [set('/n', 2)])
    const first = applyItem(record, item!, { ...CONTEXT, now: T + 10 * MINUTE })
    expect(dataOf(first.next)).toEqual({ n: 2 })
    expect(first).toMatchObject({ event: { name: 'updated' }, isRevived: false })
    expect(first.item).toBe(item)
    expect(applyItem(first.next, item!, CONTEXT)).toMatchObject({ next: undefined, event: undefined })
  })

  test("a peer's write that depends on a missing change requires the whole record to be fetched", () => {
    const first = theirs(record, T + 1, [set('/n', 2)])
    const second = theirs(first.next as LiveRecord, T + 2, [set('/n', 3)])
    expect(applyItem(record, second.item!, CONTEXT)).toMatchObject({ isMissing: true, next: undefined })
    expect(applyItem(undefined, first.item!, CONTEXT)).toMatchObject({ isMissing: true, next: undefined })
  })

  test("[END-1] a peer's write cannot change a session that has ended", () => {
    const { item, next } = theirs(record, T + 1, [set('/n', 2)])
    expect(applyItem(ended(), item!, CONTEXT).next).toBeUndefined()
    expect(applyRecord(ended(), next!, CONTEXT).next).toBeUndefined()
  })

  test("[END-1] a peer's end of a session emits one event with the peer's reason", () => {
    const { item } = endSession(record, T, { ...END, reason: 'revoked', author: THEIRS })
    expect(applyItem(record, item!, CONTEXT)).toMatchObject({
      next: { kind: 'ended' },
      event: { name: 'ended', reason: 'revoked' },
    })
    expect(applyItem(ended(), item!, CONTEXT).event).toBeUndefined()
  })

  test("[EXP-2] a peer's late renewal revives an expired session, which is then forwarded as a whole record", () => {
    const { item, next } = theirs(record, T + 29 * MINUTE, [])
    const late = { ...CONTEXT, now: T + 40 * MINUTE }
    const revived = { isRevived: true, item: undefined, event: { name: 'updated' } }
    expect(applyItem(record, item!, late)).toMatchObject(revived)
    expect(applyRecord(record, next!, late)).toMatchObject(revived)
  })

  test("[CLOCK-2] a peer's renewal is refused if its timestamp comes from a clock that is far ahead", () => {
    const { item, next } = theirs(record, T + 10 * MINUTE, [])
    const early = { ...CONTEXT, now: T - 48 * HOUR }
    expect(applyItem(record, item!, early)).toMatchObject({ isRefused: true, next: undefined })
    expect(applyRecord(record, next!, early)).toMatchObject({ isRefused: true, next: undefined })
  })

  test("[CONV-1] a peer's record of an unknown session is stored in the bytes in which it arrived", () => {
    const encoded = encodeRecord(record)
    const taken = applyItem(undefined, { type: 'record', key: KEY, record: encoded }, CONTEXT)
    expect(taken).toMatchObject({ event: { name: 'created' } })
    expect(taken.encoded).toBe(encoded)
    expect(dataOf(taken.next)).toEqual({ n: 1 })
  })
})

test('[CONV-1] a session can be created with empty data', () => {
  expect(created({}).document).toEqual(EMPTY_FOLD)
})
