/** A document that is encoded directly from data has the same bytes and errors as one that is built by edits. */
import { createDocument, type DiffOptions, EMPTY_FOLD, editsFor, encodeRecord, mutate } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { newRecordOf } from '#support/documents/records.js'
import { awkwardKey, dataTrees, MAX_DEPTH, pathsOf, pointerTo } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { sliceEncodedParts } from '../../src/crdt/record/codec.js'

const ACTOR = '0a'.repeat(16)

/** Builds the document on the general path, by editing an empty one. */
const plainly = (data: unknown, options: DiffOptions, time?: number): Uint8Array => {
  const fold =
    mutate(EMPTY_FOLD, ACTOR, editsFor(data, options), { timeAfter: time ? () => time : undefined })?.fold ?? EMPTY_FOLD
  return sliceEncodedParts(encodeRecord(newRecordOf(fold, ACTOR))).document
}

const outcome = (make: () => Uint8Array): unknown => {
  try {
    return Buffer.from(make()).toString('hex')
  } catch (error) {
    const { name, message, ...rest } = error as Error
    return { name, message, ...rest }
  }
}

const expectSame = (data: unknown, options: DiffOptions): void => {
  for (const time of [undefined, 1_800_000_000_000])
    expect(outcome(() => createDocument(data, ACTOR, options, time))).toEqual(
      outcome(() => plainly(data, options, time)),
    )
}

const tree = dataTrees(awkwardKey, 6)

describe('the fast path for new documents', () => {
  test('[REC-2] createDocument writes the same bytes as the general write path, whichever objects are atomic', async () => {
    await fc.assert(
      fc.property(tree, fc.array(fc.nat(99), { maxLength: 3 }), (data, picks) => {
        const paths = pathsOf(data).map(pointerTo)
        const atomic = new Set(picks.flatMap((pick) => paths[pick % paths.length] ?? []))
        expectSame(data, { maxDepth: MAX_DEPTH, atomic })
      }),
      { numRuns: runs(600) },
    )
  })

  test('[REC-2] createDocument writes the same bytes as the general write path for many fields, long texts and equal values', () => {
    const many = Object.fromEntries(Array.from({ length: 300 }, (_, index) => [`field ${index}`, index % 3]))
    const long = { a: 'x'.repeat(300), b: 'é'.repeat(300), c: { c: { c: 'x'.repeat(5_000) } }, d: [many] }
    for (const data of [many, long, { many, long }, {}, { a: {} }, { a: { a: {} }, b: 1 }])
      expectSame(data, { maxDepth: MAX_DEPTH })
  })

  test('createDocument throws the same error as the general write path for invalid values and at each limit', async () => {
    const wrong = fc.constantFrom<unknown>(
      undefined,
      Number.NaN,
      '\ud800',
      new Map(),
      () => 1,
      new Array(3),
      new Date(Number.NaN),
    )
    await fc.assert(
      fc.property(
        tree,
        wrong,
        fc.integer({ min: 1, max: 6 }),
        fc.nat(12),
        fc.nat(60),
        (data, value, maxDepth, maxKeyBytes, maxBytes) => {
          expectSame(data, { maxDepth, maxKeyBytes, maxBytes })
          expectSame({ ...data, last: { value } }, { maxDepth: MAX_DEPTH, maxBytes: 10 * maxBytes })
          expectSame(value, { maxDepth: MAX_DEPTH })
        },
      ),
      { numRuns: runs(300) },
    )
  })
})
