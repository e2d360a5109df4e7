import { describe, expect, test } from 'vitest'
import { type Change, type Declared, listRegions, meet } from '../support/list-world.js'

const set =
  (fields: object): Change =>
  (draft) =>
    Object.assign(draft, structuredClone(fields))
const push =
  (...items: unknown[]): Change =>
  (draft) =>
    draft.cart.push(...items)
const both =
  (...changes: Change[]): Change =>
  (draft) =>
    changes.map((change) => change(draft))

/** Two writes on the same read, the second one later: in one region, and in two. */
const outcomes = (data: object, first: Change, second: Change, declared?: Declared) => {
  const [one] = listRegions(data)
  const base = one.data
  const [eu, us] = listRegions(data)
  for (const region of [one, eu]) region.write(first, declared)
  us.now = ++one.now
  one.write(second, declared, base)
  us.write(second, declared)
  meet([eu, us])
  expect(us.data).toEqual(eu.data)
  const lost = (regions: (typeof eu)[]) => [
    ...new Set(regions.flatMap(({ conflicts }) => conflicts.map(({ kind, pointer }) => `${kind} ${pointer}`))),
  ]
  return [
    { data: one.data, lost: lost([one]) },
    { data: eu.data, lost: lost([eu, us]) },
  ]
}

const TEA = { id: 'tea', quantity: 1 }
const POT = { id: 'pot', quantity: 1 }
const more: Change = (draft) => draft.cart[0].quantity++
const inAnyOrder = (...items: unknown[]) => expect.toBeOneOf([items, items.toReversed()])

type Row = [name: string, data: object, first: Change, second: Change, after: object, lost: string[], Declared?]

const ROWS: Row[] = [
  [
    '[LIST-4] assigned arrays do not mix',
    { cart: [0] },
    set({ cart: [1, 2] }),
    set({ cart: [3, 4] }),
    { cart: [3, 4] },
    ['overwritten /cart'],
  ],
  [
    '[LIST-4] an array beside a changed total is written whole',
    { cart: [], total: 0 },
    both(push(4), set({ total: 4 })),
    both(push(8), set({ total: 8 })),
    { cart: [8], total: 8 },
    ['overwritten /cart', 'overwritten /total'],
  ],
  [
    '[LIST-4] a counter or a cookie beside an array does not keep it from merging',
    { cart: [], views: 0 },
    both(push(4), set({ views: 1, cookie: { at: 1 } })),
    both(push(8), set({ views: 1, cookie: { at: 2 } })),
    { cart: inAnyOrder(4, 8), views: 2, cookie: { at: 2 } },
    [],
    { counters: ['/views'] },
  ],
  [
    '[LIST-4] an assignment to an index shifts nothing',
    { cart: [0, 0, 0] },
    (draft) => draft.cart.fill(5, 0, 2),
    (draft) => draft.cart.fill(7, 1, 2),
    { cart: [5, 7, 0] },
    ['overwritten /cart/*'],
  ],
  [
    '[LIST-2] a slow push does not bring back a cart that was paid',
    { cart: [TEA] },
    set({ cart: [] }),
    push(POT),
    { cart: [] },
    ['dropped /cart'],
  ],
  [
    '[LIST-2] a slow push does not bring back a role',
    { cart: ['admin', 'user'] },
    (draft) => draft.cart.shift(),
    push('editor'),
    { cart: ['user', 'editor'] },
    [],
  ],
  [
    '[LIST-2] an edit goes with its removed element',
    { cart: [TEA, POT] },
    (draft) => draft.cart.shift(),
    more,
    { cart: [POT] },
    ['dropped /cart/*'],
  ],
  [
    '[LIST-3] arrays in elements merge, too',
    { cart: [{ tags: ['a', 'b'] }, POT] },
    (draft) => draft.cart.reverse()[1].tags.shift(),
    (draft) => draft.cart[0].tags.push('c'),
    { cart: [POT, { tags: ['b', 'c'] }] },
    [],
  ],
  [
    '[LIST-3] one field of an element has the later value',
    { cart: [TEA] },
    more,
    (draft) => Object.assign(draft.cart[0], { quantity: 5 }),
    { cart: [{ ...TEA, quantity: 5 }] },
    ['overwritten /cart/*/quantity'],
  ],
  [
    '[LIST-6] counters in elements add up',
    { cart: [TEA] },
    more,
    more,
    { cart: [{ ...TEA, quantity: 3 }] },
    [],
    { counters: ['/cart/*/quantity'] },
  ],
  [
    '[LIST-6] merge joins first carts',
    {},
    set({ cart: [TEA] }),
    set({ cart: [POT] }),
    { cart: inAnyOrder(TEA, POT) },
    [],
    { merge: ['/cart'] },
  ],
  [
    '[LIST-6] merge joins the arrays of first objects',
    {},
    set({ cart: { items: [1] } }),
    set({ cart: { items: [2] } }),
    { cart: { items: inAnyOrder(1, 2) } },
    [],
    { merge: ['/*/items'] },
  ],
  [
    '[LIST-6] merge takes assignments as edits, also beside a scalar',
    { cart: [TEA], user: {} },
    set({ cart: [], user: { a: 1 } }),
    set({ cart: [TEA, POT], user: { b: 1 }, at: 1 }),
    { cart: [POT], user: { a: 1, b: 1 }, at: 1 },
    [],
    { merge: ['/cart', '/user'] },
  ],
  [
    '[DOC-9] an atomic array is one value',
    { cart: [] },
    push(1),
    push(2),
    { cart: [2] },
    ['overwritten /cart'],
    { atomic: ['/cart'] },
  ],
  [
    '[DOC-9] an atomic session is one value',
    { a: 0, b: 0 },
    set({ a: 1, c: 1 }),
    (draft) => delete draft.b,
    { a: 0 },
    ['overwritten '],
    { atomic: [''] },
  ],
  [
    '[DOC-9] a renewed cookie does not undo a write to an atomic session',
    { a: 0 },
    set({ cookie: 1 }),
    set({ a: 1, cookie: 1 }),
    { a: 1, cookie: 1 },
    [],
    { atomic: [''] },
  ],
  [
    '[DOC-7] the same value twice is no conflict',
    { a: { b: 0 } },
    set({ a: { b: 1 }, c: 1 }),
    set({ a: { b: 1 }, c: 1 }),
    { a: { b: 1 }, c: 1 },
    [],
  ],
]

describe('two concurrent writes, and the edits that they lose', () => {
  test.each(ROWS)('%s', (...[, data, first, second, after, lost, declared]) => {
    for (const outcome of outcomes(data, first, second, declared)) expect(outcome).toEqual({ data: after, lost })
  })
})

test('[LIST-4] an array of more than 2,048 elements stays one value', () => {
  const cart = Array.from({ length: 2_048 }, () => 0)
  for (const { data } of outcomes({ cart }, push(1), push(2))) expect(data.cart).toEqual([...cart, 2])
})
