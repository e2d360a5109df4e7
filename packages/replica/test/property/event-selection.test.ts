/** Tests how the `data` pointers of a sink select session data. */
import { type Data, isAtOrBelow, pointerSet } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import { select, selectionOf } from '../../src/outbox/selection.js'

const selected = (data: object, ...sinks: string[][]) =>
  select(data as Data, selectionOf(...sinks.map((pointers) => ({ data: pointers })))!)

/** The pointer and value of each number. */
const numbersIn = (value: unknown, at = ''): [string, number][] =>
  typeof value === 'number'
    ? [[at, value]]
    : Object.entries(value ?? {}).flatMap(([key, field]) => numbersIn(field, `${at}/${key}`))

const KEYS = ['a', 'b', '0', '1', '*']
const { data } = fc.letrec<{ data: object; value: unknown }>((tie) => ({
  data: fc.dictionary(fc.constantFrom(...KEYS), tie('value'), { maxKeys: 4, noNullPrototype: true }),
  value: fc.oneof({ maxDepth: 3 }, fc.nat(), tie('data'), fc.array(tie('value'), { maxLength: 3 })),
}))
const pointer = fc.array(fc.constantFrom(...KEYS), { minLength: 1, maxLength: 3 }).map((keys) => `/${keys.join('/')}`)
const pointers = fc.array(pointer, { minLength: 1, maxLength: 3 })

describe('session data in events', () => {
  it('a * in a pointer selects every key or item for an event, and arrays stay arrays', () => {
    const session = { cart: [{ sku: 'tea', note: 'private' }, 'gift', {}], seats: { a1: { row: 1, name: 'Ada' } } }
    expect(selected(session, ['/cart/*/sku', '/seats/*/row'])).toEqual({
      cart: [{ sku: 'tea' }, null, {}],
      seats: { a1: { row: 1 } },
    })
    expect(selected(session, ['/cart/1'])).toEqual({ cart: { 1: 'gift' } })
  })

  it("an event contains exactly the values that its sink's pointers match, whatever other sinks select", async () => {
    await fc.assert(
      fc.property(data, pointers, pointers, (session, own, others) => {
        const allowed = numbersIn(session).filter(([at]) => isAtOrBelow(pointerSet(own)!, at))
        expect(numbersIn(selected(session, own)).sort()).toEqual(allowed.sort())
        expect(selected(selected(session, own, others), own)).toEqual(selected(session, own))
      }),
      { numRuns: runs(2_000) },
    )
  })
})
