/** How two copies of a record join, and how versions identify the result. */
import { isDeepStrictEqual } from 'node:util'
import type { End, EndedRecord, IdleDeadline, LiveRecord, SessionRecord, Timestamp } from '@sojourn/core/internal'
import {
  END_REASONS,
  endOfSuccessors,
  isVisible,
  joinRecords,
  recordVersion,
  sameRecord,
  successorsOf,
  versionHash,
  withSuccessor,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { cutoffs, ends, identities, leases, limits, type Records, records } from '#support/documents/records.js'
import { createdFold, dataOf } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'

const KEY = '5e'.repeat(16)
const three = fc.tuple(fc.nat(999), fc.nat(999), fc.nat(999))
const pick = ({ list }: Records, index: number): SessionRecord => list[index % list.length]!

describe('merging records', () => {
  test('[CONV-1] merging records is associative, commutative and idempotent', async () => {
    await fc.assert(
      fc.property(records, three, (all, picks) => {
        const [a, b, c] = picks.map((index) => pick(all, index)) as [SessionRecord, SessionRecord, SessionRecord]
        const ab = joinRecords(a, b)
        expect(joinRecords(a, a)).toEqual(a)
        expect(joinRecords(b, a)).toEqual(ab)
        expect(joinRecords(ab, b)).toEqual(ab)
        expect(joinRecords(ab, c)).toEqual(joinRecords(a, joinRecords(b, c)))
      }),
      { numRuns: runs(1_500) },
    )
  })

  test('[CONV-1] merging records gives the same record and data in any order and with any repetition', async () => {
    await fc.assert(
      fc.property(records, fc.array(fc.nat(999), { maxLength: 20 }), (all, extra) => {
        const inOrder = all.list.reduce(joinRecords)
        const mixed = [...extra.map((index) => pick(all, index)), ...all.list.toReversed()].reduce(joinRecords)
        expect(mixed).toEqual(inOrder)
        if (mixed.kind === 'live' && inOrder.kind === 'live')
          expect(JSON.stringify(dataOf(mixed.document))).toBe(JSON.stringify(dataOf(inOrder.document)))
      }),
      { numRuns: runs(500) },
    )
  })

  test('[CONV-1] two records have the same version if and only if they are equal', async () => {
    const isEqual = (a: SessionRecord, b: SessionRecord): boolean => {
      try {
        expect(a).toEqual(b)
        return true
      } catch {
        return false
      }
    }
    await fc.assert(
      fc.property(records, three, (all, picks) => {
        const [a, b, c] = picks.map((index) => pick(all, index)) as [SessionRecord, SessionRecord, SessionRecord]
        const joined = [a, b, c, joinRecords(a, b), joinRecords(b, a), joinRecords(b, c)]
        for (const one of joined)
          for (const other of joined) {
            expect(recordVersion(one) === recordVersion(other)).toBe(isEqual(one, other))
            expect(sameRecord(one, other)).toBe(isEqual(one, other))
            // The input of the checksums distinguishes exactly the same records.
            expect(isDeepStrictEqual(versionHash(KEY, one), versionHash(KEY, other))).toBe(isEqual(one, other))
          }
      }),
      { numRuns: runs(300) },
    )
  })

  test('[CONV-1] changing any field of a record changes its version', () => {
    const timestamp: Timestamp = { time: 1, count: 1, actor: '0a'.repeat(16) }
    const idle: IdleDeadline = { timestamp, idleTimeoutMs: 5, deadline: 6, retainUntil: 7 }
    const end: End = { reason: 'logout', timestamp, retainUntil: 9 }
    const live: LiveRecord = {
      kind: 'live',
      document: createdFold({ a: 1 }, timestamp.actor),
      idle,
      limit: { createdAt: 1, deadline: 8, retainUntil: 9 },
    }
    const otherTimestamps: Timestamp[] = [
      { ...timestamp, time: 2 },
      { ...timestamp, count: 2 },
      { ...timestamp, actor: '0b'.repeat(16) },
      // The same digits, split differently.
      { ...timestamp, time: 11, count: 0 },
      { ...timestamp, time: 1, count: 10 },
    ]
    const all: SessionRecord[] = [
      live,
      { ...live, document: createdFold({ a: 2 }, timestamp.actor) },
      ...otherTimestamps.map((other): SessionRecord => ({ ...live, idle: { ...idle, timestamp: other } })),
      { ...live, idle: { ...idle, idleTimeoutMs: 6 } },
      { ...live, idle: { ...idle, deadline: 7 } },
      { ...live, idle: { ...idle, retainUntil: 8 } },
      { ...live, limit: { ...live.limit, createdAt: 0 } },
      { ...live, limit: { ...live.limit, deadline: 7 } },
      { ...live, limit: { ...live.limit, retainUntil: 10 } },
      { kind: 'ended', end },
      { kind: 'ended', end: { ...end, reason: 'revoked' } },
      { kind: 'ended', end: { ...end, retainUntil: 8 } },
      ...otherTimestamps.map((other): SessionRecord => ({ kind: 'ended', end: { ...end, timestamp: other } })),
    ]
    expect(new Set(all.map(recordVersion)).size).toBe(all.length)
    for (const one of all) for (const other of all) expect(sameRecord(one, other)).toBe(one === other)
  })
})

describe('records that are almost equal', () => {
  const ACTOR = '0a'.repeat(16)
  const larger = <T extends object>(part: T, ...fields: (keyof T)[]): T[] =>
    fields.map((field) => ({ ...part, [field]: (part[field] as number) + 1 }))
  const later = <T extends End | IdleDeadline>(part: T): T[] =>
    larger(part.timestamp, 'time', 'count').map((timestamp) => ({ ...part, timestamp }))

  test('[CONV-1] records that differ in a single field are told apart, and their merge follows the rule of that field', async () => {
    await fc.assert(
      fc.property(leases, limits, identities, ends, cutoffs, (idle, limit, identity, end, cutoff) => {
        const live: LiveRecord = { kind: 'live', document: createdFold({ a: 1 }, ACTOR), idle, limit, identity }
        const ended: SessionRecord = { kind: 'ended', end }
        const reason = END_REASONS.find((other) => other !== end.reason)!
        const check = (record: SessionRecord, part: string, variants: object[], outcome?: 'wins' | 'loses') => {
          for (const other of variants.map((variant) => ({ ...record, [part]: variant }))) {
            expect(sameRecord(record, other) || recordVersion(record) === recordVersion(other)).toBe(false)
            for (const joined of outcome ? [joinRecords(record, other), joinRecords(other, record)] : [])
              expect(joined).toEqual(outcome === 'wins' ? other : record)
          }
        }
        check(live, 'idle', [...later(idle), ...larger(idle, 'retainUntil')], 'wins')
        check(live, 'limit', larger(limit, 'retainUntil'), 'wins')
        check(live, 'limit', larger(limit, 'createdAt', 'deadline'), 'loses')
        check(ended, 'end', larger(end, 'retainUntil'), 'wins')
        check(ended, 'end', later(end), 'loses')
        check(ended, 'cutoff', [cutoff], 'wins')
        check(live, 'document', [createdFold({ a: 2 }, ACTOR)])
        // No write changes these without its timestamp, so they have no rule.
        check(live, 'idle', larger(idle, 'idleTimeoutMs', 'deadline'))
        check(ended, 'end', [{ ...end, reason }])
        if (!identity?.authentication) return
        // A login is the only write that may extend the lifetime.
        const visitor = { ...live, identity: undefined, limit: { ...limit, deadline: limit.deadline - 1 } }
        for (const joined of [joinRecords(visitor, live), joinRecords(live, visitor)]) expect(joined).toEqual(live)
      }),
      { numRuns: runs(50) },
    )
  })
})

describe('tombstones with successors', () => {
  const join = (...list: EndedRecord[]) => list.reduce((a, b) => joinRecords(a, b) as EndedRecord)
  const plain = ends.map((end): EndedRecord => ({ kind: 'ended', end }))
  const moved = fc
    .tuple(plain, fc.nat(63))
    .map(([tombstone, key]) => withSuccessor(tombstone, key.toString(16).padStart(32, '0')))
  // The longer lists have more successors than a tombstone keeps.
  const linked = fc
    .tuple(fc.array(moved, { minLength: 1, maxLength: 40, size: 'max' }), fc.array(plain, { maxLength: 1 }))
    .map((lists) => join(...lists.flat()))

  test('[CONV-1] merging them with each other and with an end is associative, commutative and idempotent', async () => {
    await fc.assert(
      fc.property(linked, linked, fc.oneof(linked, plain), (a, b, c) => {
        const all = join(a, b, c)
        expect([join(a, c, b), join(b, c, a), join(c, a, b), join(all, all), join(all, c)]).toEqual(Array(5).fill(all))
      }),
      { numRuns: runs(200) },
    )
  })

  test('two ends that have merged first can hide the later logout, until it arrives by itself', async () => {
    await fc.assert(
      fc.property(linked, plain, plain, (a, b, c) => {
        const [direct, late] = [join(a, b, c), join(b, c, a)]
        expect([late.end, successorsOf(late)]).toEqual([direct.end, successorsOf(direct)])
        expect([join(late, b, c), join(late, direct)]).toEqual([direct, direct])
        if (endOfSuccessors(b) || endOfSuccessors(c)) expect(endOfSuccessors(direct)).toBeDefined()
      }),
      { numRuns: runs(200) },
    )
  })
})

describe('ended sessions', () => {
  test('[END-1] an ended session stays ended, in whatever order it is merged with other copies', async () => {
    await fc.assert(
      fc.property(
        records,
        ends,
        fc.array(fc.nat(999), { maxLength: 8 }),
        fc.nat(999),
        fc.nat(10_000),
        (all, end, others, at, now) => {
          const list = others.map((index) => pick(all, index))
          list.splice(at % (list.length + 1), 0, { kind: 'ended', end })
          const joined = list.reduce(joinRecords)
          expect(joined.kind).toBe('ended')
          expect(isVisible(joined, now)).toBe(false)
          // The tombstone contains only the end, which combines all the ends in the list.
          expect(Object.keys(joined)).toEqual(['kind', 'end'])
          expect(joined).toEqual({ kind: 'ended', end: expectedEnd(list) })
        },
      ),
      { numRuns: runs(800) },
    )
  })
})

/**
 * The earliest end gives the reason. The latest `retainUntil` of any record, live or ended, says how long it is kept.
 */
const expectedEnd = (list: readonly SessionRecord[]): End => {
  const all = list.flatMap((record) => (record.kind === 'ended' ? [record.end] : []))
  const rank = ({ timestamp }: End) =>
    [timestamp.time, timestamp.count, Number.parseInt(timestamp.actor.slice(0, 2), 16)] as const
  const [first] = all.toSorted((a, b) => rank(a)[0] - rank(b)[0] || rank(a)[1] - rank(b)[1] || rank(a)[2] - rank(b)[2])
  const expiries = list.map((record) => (record.kind === 'ended' ? record.end.retainUntil : record.limit.retainUntil))
  return { ...first!, retainUntil: Math.max(...expiries) }
}
