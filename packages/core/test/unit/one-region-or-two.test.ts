/**
 * The results that differ between one region and two. A region applies overlapping writes one after the other, each to
 * the session as it is by then. Two regions each apply their own write first, and merge later. Both results are valid.
 */
import { expect, it } from 'vitest'
import { type Change, type Draft, listRegions, meet } from '#support/documents/list-world.js'

/** Returns the data after two requests that have read the same session. The second one saves later. */
const overlap = (regionCount: 1 | 2, data: object, first: Change, second: Change): Draft => {
  const [eu, us] = listRegions(data)
  const later = regionCount === 1 ? eu : us
  const read = later.data
  eu.write(first)
  later.now++
  later.write(second, {}, read)
  meet([eu, us])
  return eu.data
}

it.each([
  ['a value', 'light', 'dark'],
  ['an object', { tea: 1 }, { jam: 1 }],
  ['an array', ['tea'], ['jam']],
])('a later deletion removes %s that was assigned in its own region only', (_, before, assigned) => {
  const assign: Change = (session) => Object.assign(session, { field: assigned })
  const remove: Change = (session) => delete session.field
  expect(overlap(1, { field: before }, assign, remove)).toEqual({})
  expect(overlap(1, { field: before }, remove, assign)).toEqual({ field: assigned })
  expect(overlap(2, { field: before }, assign, remove)).toEqual({ field: assigned })
  expect(overlap(2, { field: before }, remove, assign)).toEqual({ field: assigned })
})

it('appended items are in the order of their saves in one region, and in either order in two', () => {
  const append = (item: string) => (session: Draft) => session.cart.push(item)
  const ordersIn = (regionCount: 1 | 2) => [
    overlap(regionCount, { cart: [] }, append('tea'), append('jam')).cart.join(),
    overlap(regionCount, { cart: [] }, append('jam'), append('tea')).cart.join(),
  ]
  expect(ordersIn(1)).toEqual(['tea,jam', 'jam,tea'])
  const [first, second] = ordersIn(2)
  expect(first).toBeOneOf(['tea,jam', 'jam,tea'])
  expect(second).toBe(first)
})
