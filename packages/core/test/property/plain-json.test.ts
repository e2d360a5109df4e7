/** Compares the quick check of stored JSON with the full parser. */
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import { isPlainJson } from '../../src/crdt/document/plain-json.js'
import { dataFromJson } from '../../src/crdt/document/value.js'

const PIECES = [...'[]{}",:-.01e \\\n$_', 'null', 'true', '"a"', '"$date"', '"__proto__"', '"\\ud800"', 'é']

/** The JSON of a random array, in which a few characters are replaced. */
const damagedJson = fc
  .tuple(
    fc.array(fc.jsonValue({ maxDepth: 3 }), { maxLength: 3 }),
    fc.array(fc.tuple(fc.nat(), fc.nat(2), fc.constantFrom('', ...PIECES)), { maxLength: 2 }),
  )
  .map(([items, edits]) =>
    edits.reduce((text, [position, length, piece]) => {
      const at = position % (text.length + 1)
      return text.slice(0, at) + piece + text.slice(at + length)
    }, JSON.stringify(items)),
  )
const randomJson = fc.array(fc.constantFrom(...PIECES), { maxLength: 6 }).map((pieces) => `[${pieces.join('')}]`)

describe('[REC-2] the quick check of stored JSON', () => {
  it('accepts nothing that the full parser refuses', async () => {
    await fc.assert(
      fc.property(fc.oneof(damagedJson, randomJson), (text) => {
        if (isPlainJson(Buffer.from(text), 0, 'array')) expect(dataFromJson({ items: JSON.parse(text) })).toBeDefined()
      }),
      { numRuns: runs(20_000) },
    )
  })

  it('accepts a cart, but no object in place of an array', () => {
    const line = { sku: 'té-1', price: -19.5, quantity: 0, gift: false, note: null, options: {}, tags: [[]] }
    expect(isPlainJson(Buffer.from(JSON.stringify([line, line])), 0, 'array')).toBe(true)
    expect(isPlainJson(Buffer.from(JSON.stringify(line)), 0, 'object')).toBe(true)
    expect(isPlainJson(Buffer.from(JSON.stringify(line)), 0, 'array')).toBe(false)
  })
})
