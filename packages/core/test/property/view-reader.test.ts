/** Views that are read directly from a document's bytes, compared with those of the general path. */
import type { Data, DeferredValue, FoldedDocument, View } from '@sojourn/core/internal'
import { diff, materialize, orderOfValue, readView, setInView, slotsOf } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { mapWorlds } from '#support/documents/map-worlds.js'
import { ACTOR, bytesOf, isFrozenThrough, listStates } from '#support/documents/views.js'
import { createdFold, MAX_DEPTH, worlds } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { tokensOf } from '../../src/crdt/document/token-lists.js'

const expectSameView = (fold: FoldedDocument): void => {
  const [read, whole] = [readView(bytesOf(fold), 'STORE_CORRUPT'), materialize(fold)]
  const shown = ({ data }: View) => [data, JSON.stringify(data), tokensOf(data), isFrozenThrough(data)]
  expect(shown(read)).toStrictEqual(shown(whole))
}

describe('a view that is read from the bytes', () => {
  test('[CONV-1] has the data, order and identities of the general path, for any objects', async () => {
    const property = fc.property(fc.oneof(worlds(20), mapWorlds(5)), ({ states }) => {
      for (const { fold } of states) expectSameView(fold)
    })
    await fc.assert(property, { numRuns: runs(500) })
  })

  test('[CONV-1] has the data, order and identities of the general path, for any lists', async () => {
    await fc.assert(
      fc.property(fc.nat(), (seed) => listStates(seed).forEach(expectSameView)),
      { numRuns: runs(300) },
    )
  })

  test.each<[string, Data]>([
    ['an empty key', { '': 1, inner: { '': [2] } }],
    ['keys that differ only beyond ASCII', { a: { é: 1, 'Ã©': 2, '\ufffd': 3 }, b: { 'Ã©': 1, é: 2 } }],
    ['more fields than it sorts itself', { map: Object.fromEntries([...Array(300).keys()].map((n) => [`k${-n}`, n])) }],
  ])('has %s', (_, data) => expectSameView(createdFold(data, ACTOR)))

  test('decodes no object or array for a write of another field', () => {
    const bytes = bytesOf(createdFold({ cart: [{ sku: 'tea' }], views: 1 }, ACTOR))
    const view = readView(bytes, 'STORE_CORRUPT')
    const next = setInView(view, [{ path: ['views'], value: 2 }])
    expect(diff(view.fields, next.fields, { maxDepth: MAX_DEPTH })).toMatchObject([{ path: '/views', value: 2 }])
    // Only a cart that is still undecoded shows this.
    bytes.set(Buffer.from('cup'), Buffer.from(bytes).indexOf('tea'))
    expect(next.data).toEqual({ cart: [{ sku: 'cup' }], views: 2 })
  })

  test('parses a JSON text only once, and only if that has the stored order of keys', () => {
    const cart = [{ b: 1, a: 2 }]
    const bytes = bytesOf(createdFold({ cart }, ACTOR))
    const slotIn = (shown: object) =>
      slotsOf(readView(bytes, 'STORE_CORRUPT', orderOfValue({ cart: shown })).fields).cart as DeferredValue
    const [asWritten, moved] = [slotIn(cart), slotIn([{ a: 2, b: 1 }])]
    expect([asWritten.parse([]), asWritten.parse([]), moved.parse([])]).toEqual([cart, undefined, undefined])
    expect(JSON.stringify([asWritten.value, moved.value])).toBe('[[{"b":1,"a":2}],[{"a":2,"b":1}]]')
  })

  test('refuses the key __proto__', () => {
    const bytes = bytesOf(createdFold({ inner: { __PROTO__: { isAdmin: true } } }, ACTOR))
    bytes.set(Buffer.from('proto'), Buffer.from(bytes).indexOf('PROTO'))
    expect(() => readView(bytes, 'FRAME_INVALID').data).toThrow(/FRAME_INVALID.*reserved/)
  })
})
