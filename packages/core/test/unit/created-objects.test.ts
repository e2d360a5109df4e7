/** Objects that several requests create at once: each stays complete, whichever of them wins or is deleted. */
import { describe, expect, it } from 'vitest'
import { type Change, type Declared, type Draft, listRegions, meet } from '#support/documents/list-world.js'

const COUNTED: Declared = { counters: ['/cart/*/quantity'] }

const addTea =
  (fields: object = {}): Change =>
  (session) => {
    session.cart.tea ??= { quantity: 0, ...structuredClone(fields) }
    session.cart.tea.quantity++
  }

const removeTea: Change = (session) => {
  delete session.cart.tea
}

/** Returns two regions with an empty cart, and the data that a slow request has read in the first. */
const emptyCarts = () => {
  const [eu, us] = listRegions({ cart: {} })
  const read: Draft = eu.data
  return { eu, us, read }
}

describe('a line that two requests create', () => {
  it('keeps its counter if it wins whole', () => {
    const { eu, read } = emptyCarts()
    eu.write(addTea({ addedAt: 1 }), COUNTED)
    eu.write(addTea({ addedAt: 2 }), COUNTED, read)
    expect(eu.data.cart).toEqual({ tea: { quantity: 1, addedAt: 2 } })
    expect(eu.conflicts).toEqual([{ pointer: '/cart/tea', kind: 'overwritten' }])
  })

  it('keeps its counter if another region deletes the first line', () => {
    const { eu, us, read } = emptyCarts()
    eu.write(addTea(), COUNTED)
    us.take(eu)
    us.write(removeTea)
    eu.write(addTea(), COUNTED, read)
    expect(eu.data.cart).toEqual({ tea: { quantity: 2 } })
    meet([eu, us])
    expect(us.data.cart).toEqual({ tea: { quantity: 1 } })
  })

  it('keeps the fields beside its arrays in `merge` if another region deletes the first line', () => {
    const { eu, us, read } = emptyCarts()
    const declared = { merge: ['/cart'] }
    eu.write(addTea({ notes: ['a'], price: { cents: 1 } }), declared)
    us.take(eu)
    us.write(removeTea)
    eu.write(addTea({ notes: ['b'], price: { cents: 2 } }), declared, read)
    meet([eu, us])
    expect(us.data.cart).toEqual({ tea: { quantity: 1, notes: ['b'], price: { cents: 2 } } })
  })

  it.each([
    ['agree', {}, 6],
    ['disagree', { addedAt: 2 }, 1],
  ])(
    'adds to a quantity that a write without `counters` has set, only if they agree: they %s',
    (_, fields, quantity) => {
      const { eu, read } = emptyCarts()
      eu.write((session) => Object.assign(session.cart, { tea: { quantity: 5, addedAt: 1 } }))
      eu.write(addTea(fields), COUNTED, read)
      expect(eu.data.cart).toEqual({ tea: { quantity, addedAt: 1, ...fields } })
    },
  )

  it('wins whole over a line whose quantity is no number', () => {
    const { eu, read } = emptyCarts()
    eu.write((session) => Object.assign(session.cart, { tea: { quantity: null } }))
    eu.write(addTea(), COUNTED, read)
    expect(eu.data.cart).toEqual({ tea: { quantity: 1 } })
  })

  it('keeps a field that was set later, if a region deletes the only line that it knows', () => {
    const { eu, us } = emptyCarts()
    eu.write(addTea())
    us.write(addTea())
    eu.take(us)
    eu.write(addTea())
    us.write(removeTea)
    meet([eu, us])
    expect(us.data.cart).toEqual({ tea: { quantity: 2 } })
  })

  it.each([
    [1_024, true],
    [1_025, false],
  ])('stores a later value once for each of them only if it is small: %i characters', (length, isCopied) => {
    const { eu, read } = emptyCarts()
    eu.write(addTea({ note: '' }))
    eu.write(addTea({ note: '' }), {}, read)
    eu.write((session) => Object.assign(session.cart.tea, { note: 'x'.repeat(length) }))
    expect(eu.bytes.length > 2 * length).toBe(isCopied)
  })
})

it.each<[string, Declared]>([
  ['counters', COUNTED],
  ['fields beside its arrays', { ...COUNTED, merge: ['/cart/*'] }],
])('the %s of a dropped line do not reach the cart that has replaced its own', (_, declared) => {
  const { eu, read } = emptyCarts()
  const cart = { tea: { quantity: 5, notes: [], addedAt: 1 } }
  eu.write((session) => Object.assign(session, { cart }), declared)
  const addAndGreet: Change = (session) => {
    addTea({ notes: [], addedAt: 2 })(session)
    session.greeting = 'hello'
  }
  eu.write(addAndGreet, declared, read)
  expect(eu.data).toEqual({ cart, greeting: 'hello' })
  expect(eu.conflicts).toContainEqual({ pointer: '/cart/tea', kind: 'dropped' })
})

it('an atomic object that replaces one which was created meanwhile is reported', () => {
  const [eu] = listRegions({})
  const read = eu.data
  for (const cart of [{ tea: 1 }, { jam: 1 }])
    eu.write((session) => Object.assign(session, { cart }), { atomic: ['/cart'] }, read)
  expect(eu.data).toEqual({ cart: { jam: 1 } })
  expect(eu.conflicts).toEqual([{ pointer: '/cart', kind: 'overwritten' }])
})
