/** The order of keys, compared with that of plain JavaScript objects, on every path by which data is read. */
import {
  applyItem,
  decodeItem,
  documentOf,
  documentWithOrder,
  encodeItem,
  encodeRecord,
  type LiveRecord,
  materialize,
  orderOf,
  readView,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyObject, moveAnything } from '#support/documents/key-moves.js'
import { type Declared, type ListRegion, listRegions, meet } from '#support/documents/list-world.js'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'
import { keyOrderOf } from '../../src/crdt/document/order/key-order.js'

const DECLARATIONS: readonly Declared[] = [{}, {}, { merge: ['/*'] }, { atomic: ['/*'] }, { atomic: [''] }]

const forSeeds = (count: number, check: (random: Seeded) => void) =>
  fc.assert(
    fc.property(fc.noShrink(fc.noBias(fc.integer())), (seed) => check(seeded(seed))),
    { numRuns: runs(count) },
  )

/** Expects this text from the cached view, from the stored bytes, from a client's bytes, and from the general path. */
const expectText = ({ view, record }: ListRegion, text: string): void => {
  const document = documentOf(record)!
  const views = [
    view,
    readView(document, 'STORE_CORRUPT', orderOf(record)),
    readView(documentWithOrder(document, record), 'FRAME_INVALID'),
    materialize(record.document, orderOf(record)),
  ]
  expect(views.map(({ data }) => JSON.stringify(data))).toEqual(views.map(() => text))
}

test('[REC-2] without overlap, every region shows the keys as the last write had them', () =>
  forSeeds(200, (random) => {
    const data = anyObject(random)
    const regions = listRegions(data).slice(0, 2)
    const declared = DECLARATIONS[random.below(DECLARATIONS.length)]
    expectText(regions[0]!, JSON.stringify(data))
    for (let step = 0; step < 10; step++) {
      const next = regions[random.below(2)]!.write((draft) => {
        for (let count = random.below(3); count >= 0; count--) moveAnything(random, draft)
      }, declared)
      meet(regions)
      for (const region of regions) expectText(region, JSON.stringify(next))
    }
  }))

test('[CONV-2] after overlapping writes, all regions show the same order', () =>
  forSeeds(150, (random) => {
    const regions = listRegions(anyObject(random))
    const declared = DECLARATIONS[random.below(DECLARATIONS.length)]
    const reads = regions.map(({ data }) => data)
    for (let step = 0; step < 10; step++) {
      const at = random.below(3)
      const region = regions[at]!
      region.now += random.below(3)
      if (random.below(3) > 0) reads[at] = region.data
      region.write((draft) => moveAnything(random, draft), declared, reads[at])
      if (random.below(3) === 0) region.take(regions[random.below(3)]!)
      expectText(region, JSON.stringify(region.data))
    }
    meet(regions)
    for (const region of regions) expectText(region, JSON.stringify(regions[0].data))
  }))

test('overlapping requests in one region add their keys in the order of their writes', () => {
  const [eu] = listRegions({ cart: { tea: 1, milk: 1 }, address: { street: 'a', city: 'b' } })
  const read = eu.data
  eu.write((s) => Object.assign(s.cart, { sugar: 1 }), {}, read)
  eu.write((s) => Object.assign(s, { address: { zip: 1, city: 'c' } }), {}, read)
  eu.write((s) => Object.assign(s.cart, { tea: 2, coffee: 1 }), {}, read)
  expectText(eu, '{"cart":{"tea":2,"milk":1,"sugar":1,"coffee":1},"address":{"zip":1,"city":"c"}}')
})

test('between regions, the later order wins, and the keys that it does not name follow, sorted', () => {
  const [eu, us] = listRegions({ tea: 1, milk: 1 })
  eu.write((s) => Object.assign(s, { sugar: 1, rum: 1 }))
  us.now++
  us.write((s) => Object.assign(s, { coffee: 1, bread: 1 }))
  meet([eu, us])
  for (const region of [eu, us])
    expect(Object.keys(region.data)).toEqual(['tea', 'milk', 'coffee', 'bread', 'rum', 'sugar'])
})

test('a new key travels as a delta with its order, and a region with a slow clock can still move keys', () => {
  const [eu, us] = listRegions({ tea: 1, milk: 1 })
  eu.write((s) => Object.assign(s, { coffee: 1 }))
  const item = decodeItem(encodeItem(eu.items[0]!))
  const { next } = applyItem(us.record, item, { now: us.now })
  expect([item.type, Buffer.from(encodeRecord(next as LiveRecord))]).toEqual(['changes', Buffer.from(eu.bytes)])
  us.take(eu)
  us.now -= 60_000
  us.write((s) => Object.assign(s, { bread: 1 }))
  meet([eu, us])
  expect(Object.keys(eu.data)).toEqual(['tea', 'milk', 'coffee', 'bread'])
})

test('sorted keys store no order, and neither does an assignment or another item of the same shape', () => {
  const line = (sku: string) => ({ sku, quantity: 1, price: 4 })
  expect(listRegions({ a: 1, b: { 9: 1, 10: 1, c: [{ d: 1, e: 2 }] } })[0].record.others).toBeUndefined()
  const [eu] = listRegions({ views: 1, cart: [line('tea')] })
  const { others } = eu.record
  eu.write((s) => s.views++)
  for (let count = 0; count < 20; count++) eu.write((s) => s.cart.push(line(`cup ${count}`)))
  eu.write((s) => s.cart.shift())
  expect(eu.record.others).toBe(others)
})

test('any bytes are an order, which shows all the data', () =>
  fc.assert(
    fc.property(fc.integer(), fc.array(fc.oneof(fc.nat(4), fc.nat(255))), (seed, bytes) => {
      const data = anyObject(seeded(seed))
      const [{ record }] = listRegions(data)
      const order = keyOrderOf(String.fromCharCode(...bytes))
      const view = readView(documentOf(record)!, 'STORE_CORRUPT', order)
      expect(view.data).toEqual(data)
      expect(JSON.stringify(view.data)).toBe(JSON.stringify(materialize(record.document, order).data))
    }),
    { numRuns: runs(500) },
  ))
