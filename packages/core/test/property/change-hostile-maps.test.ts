/** Malformed changes: errors in the columns that name an operation's map, and in operations that create maps. */
import { deflateRawSync } from 'node:zlib'
import { describe, expect, test } from 'vitest'
import { ACTORS, LIMITS, ME } from '#support/documents/changes.js'
import { accepts, assemble, bytesOf, HUGE, inMaps, OTHER, run, unsigned } from '#support/documents/forged-changes.js'
import { decodeChange } from '../../src/crdt/document/automerge/change.js'
import type { OpId } from '../../src/crdt/document/automerge/op.js'

// The object has two columns: 1 (the actor of its operation) and 2 (the operation's number).
const HOSTILE: readonly (readonly [title: string, reason: string, bytes: Uint8Array])[] = [
  ['a map with an actor but no operation column', 'differ in their number', assemble(inMaps({ 2: undefined }))],
  ['a map with an operation but no actor column', 'differ in their number', assemble(inMaps({ 1: undefined }))],
  ['a map id without an actor', 'half a map', assemble(inMaps({ 1: bytesOf(0, 1, 0x7f, 1, 0, 1) }))],
  ['a map id without an operation', 'half a map', assemble(inMaps({ 2: bytesOf(0, 1, 0x7f, 1, 0, 1) }))],
  ['a map id with operation 0', 'half a map', assemble(inMaps({ 2: bytesOf(0x7d, 0, 1, 3) }))],
  [
    'nulls at different positions in the two map columns',
    'half a map',
    assemble(inMaps({ 1: bytesOf(0, 2, 0x7f, 1) })),
  ],
  [
    'a column of only nulls',
    'a column has nothing but nulls',
    assemble(inMaps({ 1: bytesOf(0, 3), 2: bytesOf(0, 3) })),
  ],
  [
    'a split row of nulls',
    'splits one',
    assemble(inMaps({ 1: bytesOf(0, 1, 0, 1, 0x7f, 0), 2: bytesOf(0, 2, 0x7f, 3) })),
  ],
  ['an empty run of nulls', 'an empty row of nulls', assemble(inMaps({ 1: bytesOf(0, 0, 0x7d, 0, 1, 0) }))],
  ['an empty run of nulls at the end', 'an empty row of nulls', assemble(inMaps({ 1: bytesOf(0x7d, 0, 1, 0, 0, 0) }))],
  ['a padded row of nulls', 'shortest form', assemble(inMaps({ 1: bytesOf(0, 0x81, 0, 0x7e, 1, 0) }))],
  ['a repetition of one map', 'repetition of one', assemble(inMaps({ 2: bytesOf(0, 1, 1, 1, 0x7f, 3) }))],
  ['a spelt out repetition of maps', 'spells out', assemble(inMaps({ 1: bytesOf(0, 1, 0x7e, 1, 1) }))],
  ['two rows of single maps', 'splits a row', assemble(inMaps({ 2: bytesOf(0, 1, 0x7f, 1, 0x7f, 3) }))],
  [
    'a trillion nulls',
    'more than 10000 values',
    assemble(inMaps({ 1: bytesOf(0, unsigned(HUGE)), 2: bytesOf(0, unsigned(HUGE)) })),
  ],
  ['a trillion map actors', 'more than 10000 values', assemble(inMaps({ 1: run(HUGE, 1) }))],
  ['a trillion maps', 'more than 10000 values', assemble(inMaps({ 2: run(HUGE, 1) }))],
  [
    'as many nulls as fit, then more',
    'more than 10000 values',
    assemble(inMaps({ 1: bytesOf(0, unsigned(9_999), run(2, 1)) })),
  ],
  [
    'the maximum number of maps with only three keys',
    'differ in their number',
    assemble(inMaps({ 1: run(10_000, 1), 2: run(10_000, 1) })),
  ],
  [
    'maps for two of three operations',
    'differ in their number',
    assemble(inMaps({ 1: bytesOf(0, 1, 0x7f, 1), 2: bytesOf(0, 1, 0x7f, 1) })),
  ],
  [
    'maps for four of three operations',
    'differ in their number',
    assemble(inMaps({ 1: bytesOf(0, 1, 0x7d, 1, 0, 1), 2: bytesOf(0, 1, 0x7d, 1, 3, 1) })),
  ],
  ['a map of an unlisted actor', 'above 1', assemble(inMaps({ 1: bytesOf(0, 1, 0x7e, 2, 0) }))],
  ['a map of a trillionth actor', 'above 1', assemble(inMaps({ 1: bytesOf(0, 1, 0x7f, unsigned(HUGE), 0x7f, 0) }))],
  [
    'an operation beyond 2^31 as a map',
    'above 2147483648',
    assemble(inMaps({ 2: bytesOf(0, 1, 0x7e, unsigned(2 ** 31 + 1), 3) })),
  ],
  [
    'a listed actor that no map uses',
    'no operation names',
    assemble(inMaps({ 1: bytesOf(0, 2, 0x7f, 0), 2: bytesOf(0, 2, 0x7f, 3) })),
  ],
  [
    'a third actor that no map names',
    'no operation names',
    assemble({ ...inMaps(), others: [OTHER, ACTORS[2]!].sort() }),
  ],
  [
    'another actor’s map that is later than the operation in it',
    'later than an operation in it',
    assemble(inMaps({ 2: bytesOf(0, 1, 0x7e, 5, 3) })),
  ],
  [
    'another actor’s map with the number of the operation in it',
    'later than an operation in it',
    assemble(inMaps({ 2: bytesOf(0, 1, 0x7e, 4, 3) })),
  ],
  ['an operation in itself', 'later than an operation in it', assemble(inMaps({ 2: bytesOf(0, 1, 0x7e, 1, 5) }))],
  [
    'an operation in a map that the change makes later',
    'later than an operation in it',
    assemble(inMaps({ 1: bytesOf(0, 1, 0x7e, 0, 1), 2: bytesOf(0, 1, 0x7e, 5, 3), 66: bytesOf(0x7d, 0, 1, 0) })),
  ],
  [
    'an operation in a value of the same change',
    'in something that is not a map',
    assemble(inMaps({ 2: bytesOf(0, 1, 0x7e, 1, 4) })),
  ],
  [
    'an operation in a deletion of the same change',
    'in something that is not a map',
    assemble(
      inMaps({
        1: bytesOf(0, 2, 0x7f, 0),
        2: bytesOf(0, 2, 0x7f, 4),
        66: bytesOf(0x7d, 0, 3, 1),
        112: bytesOf(0x7d, 0, 1, 0),
        113: bytesOf(0x7f, 1),
        115: bytesOf(0x7f, 1),
      }),
    ),
  ],
  ['a make operation with a text', 'a making has a value', assemble({ columns: { 66: bytesOf(0x7f, 0) } })],
  [
    'a make operation with an empty text',
    'a making has a value',
    assemble({ columns: { 66: bytesOf(0x7f, 0), 86: bytesOf(0x7f, 6), 87: undefined } }),
  ],
  [
    'a make operation with true',
    'a making has a value',
    assemble({ columns: { 66: bytesOf(0x7f, 0), 86: bytesOf(0x7f, 2), 87: undefined } }),
  ],
  [
    'a make operation in a list position',
    'not part of the subset',
    assemble({ columns: { 17: bytesOf(0x7f, 0), 66: bytesOf(0x7f, 0), 115: undefined } }),
  ],
  [
    'object columns in the wrong order',
    'out of order',
    assemble({
      exactly: [
        [2, bytesOf(0x7f, 1)],
        [1, bytesOf(0x7f, 1)],
      ],
    }),
  ],
  [
    'an object column twice',
    'out of order',
    assemble({
      exactly: [
        [1, bytesOf(0x7f, 1)],
        [1, bytesOf(0x7f, 1)],
      ],
    }),
  ],
  ['an empty object column', 'a column is empty', assemble(inMaps({ 1: new Uint8Array() }))],
  [
    'a compressed object column',
    'a column is compressed',
    assemble({ exactly: [[1 | 8, deflateRawSync(bytesOf(0x7f, 1))]] }),
  ],
  [
    'maps without operations',
    'the columns differ',
    assemble({
      exactly: [
        [1, bytesOf(0x7f, 1)],
        [2, bytesOf(0x7f, 1)],
      ],
    }),
  ],
]

describe('changes with nested maps', () => {
  test('decodeChange accepts the hand-built chunk with nested maps that the malformed cases start from', () => {
    expect(accepts(assemble(inMaps()))).toBe(true)
    // 3@OTHER is a map of another author.
    expect(accepts(assemble(inMaps({ 2: bytesOf(0, 1, run(2, 3)) })))).toBe(true)
    // An earlier map of the same author, of any type: the document checks the type.
    expect(accepts(assemble(inMaps({ 2: bytesOf(0, 1, run(2, 1)) })))).toBe(true)
    expect(accepts(assemble({ columns: { 66: bytesOf(0x7f, 0), 86: bytesOf(0x7f, 0), 87: undefined } }))).toBe(true)
  })

  test('decodeChange assigns each operation of a hand-built chunk to the right map', () => {
    const inMap = (obj: OpId | undefined) => ({ obj, key: '/k', pred: [] })
    expect(decodeChange(assemble(inMaps()), LIMITS).change.ops).toStrictEqual([
      { action: 'make', ...inMap(undefined) },
      { action: 'set', ...inMap({ counter: 1, actor: OTHER }), value: null },
      { action: 'set', ...inMap({ counter: 3, actor: ME }), value: null },
    ])
  })

  // Checking the reason proves that the chunk is refused for the fault in its title, not for a mistake in the test.
  test.each(HOSTILE)('decodeChange refuses a change that contains %s', (_, reason, bytes) => {
    expect(accepts(bytes)).toBe(false)
    expect(() => decodeChange(bytes, LIMITS)).toThrow(reason)
  })
})
