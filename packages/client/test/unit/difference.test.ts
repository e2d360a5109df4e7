/** The validation of the arrays that a client sends in a `replace`. */
import { expect, it } from 'vitest'
import { difference } from '../../src/difference.js'

const [tea, cup, broken] = [{ sku: 'tea' }, { sku: 'cup' }, { price: Number.NaN }]

it('an edited array is sent with all items that were read', () => {
  const [base, next] = [{ lines: [tea] }, { lines: [tea, cup] }]
  expect(difference(base, next)).toMatchObject({ base, next })
})

it('an invalid item is refused even if the base has it, too', () => {
  expect(() => difference({ lines: [tea, broken] }, { lines: [tea, broken, cup] })).toThrow(
    expect.objectContaining({ code: 'INVALID_DATA', path: '/lines/1/price' }),
  )
})

it('an array with an invalid item is left out of the base', () => {
  expect(difference({ lines: [tea, broken] }, { lines: [tea] }).base).toEqual({})
})
