/** This version keeps the parts that a newer version adds to a record, and merges them the same way everywhere. */
import type { SessionRecord } from '@sojourn/core/internal'
import {
  createDocument,
  createSuccessorSession,
  decodeRecord,
  encodeRecord,
  isSojournError,
  joinRecords,
  nextTimestamp,
  recordVersion,
  sameRecord,
  touchSession,
  versionHash,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { newRecordOf } from '#support/documents/records.js'
import { createdFold } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { type UnknownParts, withPart } from '../../src/crdt/record/record.js'

const ACTOR = '0a'.repeat(16)
const KEY = '0b'.repeat(16)
const SECRET = '0c'.repeat(16)
const anyPart = fc.tuple(fc.integer({ min: 8, max: 255 }), fc.uint8Array({ maxLength: 8 }))
/** Two records often have the same one of these, or other bytes under its tag. */
const commonPart = fc.tuple(fc.constantFrom(200, 201), fc.constantFrom(Uint8Array.of(1), Uint8Array.of(2)))
const parts: fc.Arbitrary<UnknownParts> = fc
  .uniqueArray(fc.oneof(anyPart, commonPart, commonPart), {
    selector: ([tag]) => tag,
    minLength: 1,
    maxLength: 3,
  })
  .map((list) => new Map(list.sort(([a], [b]) => a - b)))

const live = (others?: UnknownParts): SessionRecord => ({
  ...newRecordOf(createdFold({ user: { id: 1 } }, ACTOR), ACTOR),
  ...(others && { others }),
})
const ended = (others?: UnknownParts): SessionRecord => ({
  kind: 'ended',
  end: { reason: 'logout', timestamp: nextTimestamp(undefined, 1_000, ACTOR), retainUntil: 90_000 },
  ...(others && { others }),
})
const record = fc.oneof(fc.option(parts, { nil: undefined }).map(live), fc.option(parts, { nil: undefined }).map(ended))

describe('record parts from a newer version', () => {
  test('unknown parts of a record are kept when the session is written, touched or rotated', async () => {
    await fc.assert(
      fc.property(parts, (others) => {
        for (const made of [live(others), ended(others)]) expect(decodeRecord(encodeRecord(made))).toEqual(made)
        const touched = touchSession(live(others), 30_000, { key: KEY, renewal: {}, author: ACTOR })
        expect('next' in touched && touched.next).toMatchObject({ others })
        const document = () => createDocument({}, ACTOR, { maxDepth: 1 })
        const rotated = createSuccessorSession(live(others), 30_000, { document, author: ACTOR, secret: SECRET })
        expect('next' in rotated && rotated.next).toMatchObject({ others })
      }),
      { numRuns: runs(200) },
    )
  })

  test('merging the unknown parts of records is associative, commutative and idempotent', async () => {
    await fc.assert(
      fc.property(record, record, record, (a, b, c) => {
        expect(joinRecords(a, b)).toEqual(joinRecords(b, a))
        expect(joinRecords(joinRecords(a, b), c)).toEqual(joinRecords(a, joinRecords(b, c)))
        expect(joinRecords(a, a)).toEqual(a)
        // A part that a write adds has the place that a merge gives it.
        const bytes = Uint8Array.of(1)
        expect([...withPart(a.others, 7, bytes)]).toEqual([[7, bytes], ...(a.others ?? [])])
        if (a.kind !== b.kind) return
        // The tags stay in order, and each keeps its larger bytes.
        const all = [...(a.others ?? []), ...(b.others ?? [])].sort(([x, p], [y, q]) => x - y || Buffer.compare(p, q))
        expect([...(joinRecords(a, b).others ?? [])]).toEqual([...new Map(all)])
      }),
      { numRuns: runs(400) },
    )
  })

  test('unknown parts of a record count toward its version', async () => {
    await fc.assert(
      fc.property(record, record, (a, b) => {
        const isSame = Buffer.compare(encodeRecord(a), encodeRecord(b)) === 0
        expect(sameRecord(a, b)).toBe(isSame)
        expect(recordVersion(a) === recordVersion(b)).toBe(isSame)
        expect(versionHash(KEY, a).low === versionHash(KEY, b).low).toBe(isSame)
      }),
      { numRuns: runs(300) },
    )
  })

  test.each<[string, number[]]>([
    ['out of order', [9, 0, 8, 0]],
    ['repeated', [8, 0, 8, 0]],
    ['of another kind of record', [7, 0]],
    ['of a kind that is known', [4, 0]],
    ['longer than the remaining bytes', [8, 2, 0]],
    ['tagged above the maximum', [0x80, 2, 0]],
  ])('decodeRecord refuses a record with an extra part that is %s', (_, bytes) => {
    const bad = Buffer.concat([encodeRecord(live()), Uint8Array.from(bytes)])
    expect(() => decodeRecord(bad)).toThrow(expect.toSatisfy((error) => isSojournError(error, 'RECORD_INVALID')))
  })
})
