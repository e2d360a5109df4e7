/** Tests the conversion of unusual version 0.1.0 documents that result from concurrent edits. */
import { hash } from 'node:crypto'
import {
  decodeRecord,
  encodeRecord,
  type FoldedDocument,
  joinRecords,
  type LiveOp,
  type LiveRecord,
  materialize,
  type Scalar,
} from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'
import { nestedDocument } from '../../src/migration/flat-document.js'

const [ADA, BOB] = ['a'.repeat(32), 'b'.repeat(32)]
const OBJECT = Uint8Array.of(2)
const op = (counter: number, actor: string, value: Scalar, increments?: LiveOp['increments']): LiveOp => ({
  counter,
  actor,
  value,
  increments,
  time: 0,
})
const counterOf = (path: string) => hash('sha256', `sojourn counter\0${path}`, 'hex').slice(0, 32)

const flat = (registers: Record<string, readonly LiveOp[]>): FoldedDocument => {
  const seen = new Map([ADA, BOB].map((actor) => [actor, { seq: 9, maxOp: 20 }]))
  for (const path of Object.keys(registers)) seen.set(counterOf(path), { seq: 1, maxOp: 1 })
  return { seen, heads: [], registers: new Map(Object.entries(registers)) }
}

/** Converts a document, and passes its record through the codec. */
const recordOf = (fold: FoldedDocument): LiveRecord => {
  const idle = { timestamp: { time: 1, count: 0, actor: ADA }, idleTimeoutMs: 1, deadline: 2, retainUntil: 2 }
  const limit = { createdAt: 1, deadline: 2, retainUntil: 2 }
  const record = { kind: 'live', idle, limit, document: nestedDocument(fold) } as const
  return decodeRecord(encodeRecord(record)) as LiveRecord
}

describe('conversion of the flat documents of version 0.1.0', () => {
  test.each<[what: string, registers: Record<string, readonly LiveOp[]>, data: object]>([
    [
      'a counter that is older than the object that it is in',
      { '/cart': [op(9, ADA, OBJECT)], '/cart/tea': [op(1, counterOf('/cart/tea'), 0, new Map([[ADA, 2]]))] },
      { cart: { tea: 2 } },
    ],
    [
      'a field whose enclosing objects were deleted concurrently',
      { '/a/b/c': [op(7, ADA, 'kept')], '/a/d': [op(8, BOB, 1)] },
      { a: { b: { c: 'kept' }, d: 1 } },
    ],
    [
      'a parent object that one change created after its child',
      { '/a': [op(6, ADA, OBJECT)], '/a/b': [op(5, ADA, OBJECT)], '/a/b/c': [op(4, ADA, true)] },
      { a: { b: { c: true } } },
    ],
    [
      'an object with fields beside a later scalar, and a scalar beside an empty object',
      {
        '/a': [op(2, ADA, OBJECT), op(5, BOB, 's')],
        '/a/b': [op(3, ADA, 1)],
        '/c': [op(4, ADA, OBJECT), op(6, BOB, 's')],
      },
      { a: { b: 1 }, c: 's' },
    ],
    [
      'objects that were created concurrently',
      { '/a': [op(2, ADA, OBJECT), op(2, BOB, OBJECT)], '/a/b': [op(3, ADA, 1)], '/a/c': [op(3, BOB, 2)] },
      { a: { b: 1, c: 2 } },
    ],
  ])('converting a flat document to nested maps preserves %s', (_, registers, data) => {
    expect(materialize(recordOf(flat(registers)).document).data).toEqual(data)
  })

  test('concurrent first increments of a field still add up when regions convert their documents independently', () => {
    const cart = { '/cart': [op(1, ADA, OBJECT)] }
    const counted = (actor: string, by: number): FoldedDocument => {
      const fold = flat({ ...cart, '/cart/tea': [op(1, counterOf('/cart/tea'), 0, new Map([[actor, by]]))] })
      const other = actor === ADA ? BOB : ADA
      return { ...fold, seen: new Map(fold.seen).set(other, { seq: 1, maxOp: 1 }) }
    }
    const [a, b] = [recordOf(counted(ADA, 2)), recordOf(counted(BOB, 5))]
    for (const joined of [joinRecords(a, b), joinRecords(b, a)])
      expect(materialize((joined as LiveRecord).document).data).toEqual({ cart: { tea: 7 } })
  })

  test.each([
    ['a field name that is not a JSON pointer', { cart: [op(1, ADA, 1)] }],
    ['a stored array that is malformed', { '/a': [op(1, ADA, Uint8Array.of(1, 0x7b))] }],
    ['a field nested too deep', { [`/${Array(129).fill('a').join('/')}`]: [op(1, ADA, 1)] }],
  ])('a flat document is refused with STORE_CORRUPT if it has %s', (_, registers) => {
    expect(() => nestedDocument(flat(registers))).toThrow(expect.objectContaining({ code: 'STORE_CORRUPT' }))
  })
})
