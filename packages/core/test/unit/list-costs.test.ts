/** The size of arrays that are edited element by element, and the elements that an edit decodes. */
import { describe, expect, test } from 'vitest'
import { type Change, type Draft, listRegions } from '#support/documents/list-world.js'
import { EVERYTHING } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { elementsOf } from '../../src/crdt/document/arrays/list.js'
import { tokensOf } from '../../src/crdt/document/token-lists.js'
import { isArrayScalar } from '../../src/crdt/document/value.js'
import { visibleAt } from '../../src/crdt/document/visible.js'

const lines = (count: number) => Array.from({ length: count }, (_, id) => ({ id, quantity: 1 }))

describe('the size of edited arrays', () => {
  const { below } = seeded(1)
  let id = 10
  const line = () => ({ id: id++, quantity: 1 })
  const CHANGES: Record<string, Change> = {
    'as a queue': ({ cart }) => cart.push(line()) && cart.shift(),
    'always in the same gap': ({ cart }) => cart.splice(5, 0, line()) && cart.splice(id % 2 ? 4 : 6, 1),
    'in every way, also by assignment': (draft) =>
      [
        () => draft.cart.splice(below(10), 1) && draft.cart.splice(below(10), 0, line()),
        () => draft.cart[below(10)].quantity++,
        () => draft.cart.sort(() => below(3) - 1),
        () => draft.cart.reverse(),
        () => Object.assign(draft, { cart: Array.from({ length: 10 }, line) }),
      ][below(5)]!(),
  }

  test.each(Object.keys(CHANGES))(
    'the record of a ten-element array stays below 2 kB when the array is repeatedly edited %s',
    (name) => {
      const [region] = listRegions({ cart: lines(10) })
      let largest = 0
      const many = name.startsWith('in every way') ? 100_000 : 10_000
      for (let count = EVERYTHING ? many : 250; count > 0; count--) {
        const meant = region.write(CHANGES[name]!, { merge: ['/cart'] })
        if (count % 50 === 0) expect(region.data).toEqual(meant)
        region.items.length = 0
        largest = Math.max(largest, region.bytes.length)
      }
      expect(largest).toBeLessThan(2_048)
    },
  )
})

test.each<[string, Change]>([
  ['added', ({ cart }) => cart.push({ id: -1 })],
  ['removed', ({ cart }) => cart.pop()],
  ['changed', ({ cart }) => cart[99].quantity++],
])('the other elements of an array keep their object identity when one element is %s', (_, change) => {
  const [region, peer] = listRegions({ cart: lines(99) })
  region.write(({ cart }) => cart.push({ id: 99, quantity: 1 }))
  peer.take(region)
  const before = [region.data.cart, peer.data.cart]
  const meant = region.write(change)
  peer.take(region)
  for (const [at, { data }] of [region, peer].entries()) {
    expect(data).toEqual(meant)
    expect(data.cart.filter((line: object) => before[at].includes(line))).toHaveLength(
      99 + Number(data.cart.length > 100),
    )
  }
})

test('an edit of an array decodes only the elements that it changes', () => {
  const [region, peer] = listRegions({ cart: lines(99) })
  region.write(({ cart }) => cart.push({ id: 99, quantity: 1 }))
  peer.take(region)
  const decodedBy = ({ record }: typeof region, act: () => void): number => {
    // Only the last document is cached, so new regions make this record decode its bytes again.
    listRegions({})
    const elements = elementsOf(visibleAt([record.document.registers], 'cart')!.maps!)
    act()
    return elements.filter(({ maps }) => maps[0]!.value.isDecoded).length
  }
  const add = () => region.write(({ cart }) => cart.push({ id: -1 }))
  const count = () => region.write(({ cart }) => cart[50].quantity++, { counters: ['/cart/*/quantity'] })
  expect(decodedBy(region, add)).toBe(0)
  expect(decodedBy(peer, () => peer.take(region))).toBe(0)
  expect(decodedBy(region, count)).toBe(1)
})

test('a date in one array element is copied for each caller, while the other elements stay shared', () => {
  const [region] = listRegions({ cart: lines(3), visits: 0 })
  region.write(({ cart }) => cart.push({ id: 3, added: new Date(7) }))
  const [first] = region.data.cart
  region.write((draft) => draft.visits++)
  region.write(({ cart }) => cart[1].quantity++)
  const copy: Draft = region.view.data
  expect(copy).toEqual(region.data)
  expect(tokensOf(copy)).toEqual(tokensOf(region.data))
  expect(copy.cart[0]).toBe(first)
  expect([copy, copy.cart, copy.cart[3]].every(Object.isFrozen)).toBe(true)
  copy.cart[3].added.setTime(9)
  expect(region.data.cart[3].added).toEqual(new Date(7))
})

test('an array that is never edited is written as one value', () => {
  const [region] = listRegions({ roles: ['admin'] })
  region.write((draft) => Object.assign(draft, { cart: lines(100) }))
  expect(region.record.document.registers.get('cart')?.map(({ value }) => isArrayScalar(value))).toEqual([true])
})

test('[REC-2] every version converts an array with the same change, whatever the order of its keys', () => {
  const item = { sku: 'tea', 10: -0, 9: new Date(5), '-1': null, $size: { w: 1.5, h: 2 }, tags: [{ b: 1, a: 2 }] }
  const [region] = listRegions({ cart: [item, 'cup'] })
  region.write(({ cart }) => cart.push('pot'))
  const [conversion] = region.items.flatMap((sent) => (sent.type === 'changes' ? sent.changes : []))
  // The checksum of the change that version 0.9.0 writes.
  expect(Buffer.from(conversion!.bytes).toString('hex', 4, 8)).toBe('71217ff8')
})
