/** Examples of two concurrent writes to arrays and objects: the result, and the conflicts that are reported. */
import { describe, expect, test } from 'vitest'
import { type Change, type Declared, type Draft, listRegions, meet } from '#support/documents/list-world.js'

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
  const lost = (regions: (typeof eu)[]) =>
    [...new Set(regions.flatMap(({ conflicts }) => conflicts.map(({ kind, pointer }) => `${kind} ${pointer}`)))].sort()
  return [
    { data: one.data, lost: lost([one]) },
    { data: eu.data, lost: lost([eu, us]) },
  ]
}

const TEA = { id: 'tea', quantity: 1 }
const POT = { id: 'pot', quantity: 1 }
const more: Change = (draft) => draft.cart[0].quantity++
const inAnyOrder = (...items: unknown[]) => expect.toBeOneOf([items, items.toReversed()])
const MERGED = { merge: ['/cart'] }
const COUNTED = { counters: ['/cart/*/quantity'] }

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
    MERGED,
  ],
  [
    '[LIST-1] a double click adds once',
    { cart: [TEA] },
    push(POT),
    push({ quantity: 1, id: 'pot' }),
    { cart: [TEA, POT] },
    [],
  ],
  ['[LIST-1] a value that was read can be added again', { cart: [1] }, push(1, 1), push(1), { cart: [1, 1, 1] }, []],
  ['in merge, equal values count twice', { cart: [] }, push(1), push(1), { cart: [1, 1] }, [], MERGED],
  [
    'two requests that check before they add different values both add',
    { cart: [] },
    ({ cart }) => cart.length === 0 && cart.push(1),
    ({ cart }) => cart.length === 0 && cart.push(2),
    { cart: inAnyOrder(1, 2) },
    [],
  ],
  [
    'a later request overwrites one of two fields',
    { cart: [], total: 0 },
    both(push(4), set({ total: 4 })),
    set({ total: 1 }),
    { cart: [4], total: 1 },
    ['overwritten /total'],
  ],
  [
    '[LIST-4] a pair whose two elements change stays a pair',
    { cart: [10, 20] },
    ({ cart }) => cart.splice(0, 2, 20, 30),
    ({ cart }) => cart.splice(0, 2, 0, 10),
    { cart: [0, 10] },
    ['overwritten /cart'],
  ],
  [
    'a slow push does not bring back a role',
    { cart: ['admin', 'user'] },
    (draft) => draft.cart.shift(),
    push('editor'),
    { cart: ['user', 'editor'] },
    [],
  ],
  [
    'an edit is dropped with its removed element',
    { cart: [TEA, POT] },
    (draft) => draft.cart.shift(),
    more,
    { cart: [POT] },
    ['dropped /cart/*'],
  ],
  [
    'arrays in elements merge, too',
    { cart: [{ tags: ['a', 'b'] }, POT] },
    (draft) => draft.cart.reverse()[1].tags.shift(),
    (draft) => draft.cart[0].tags.push('c'),
    { cart: [POT, { tags: ['b', 'c'] }] },
    [],
    MERGED,
  ],
  [
    'merge can name the arrays in elements alone',
    { cart: [{ tags: [] }, { tags: [] }] },
    ({ cart }) => cart.map(({ tags }: Draft) => tags.push(1)),
    ({ cart }) => cart[0].tags.push(2),
    { cart: [{ tags: inAnyOrder(1, 2) }, { tags: [1] }] },
    [],
    { merge: ['/cart/*/tags'] },
  ],
  [
    'an item is one value',
    { cart: [{ tags: [], total: 0 }] },
    ({ cart: [line] }) => line.tags.push(1) && Object.assign(line, { total: 1, gift: true }),
    ({ cart: [line] }) => line.tags.push(2) && Object.assign(line, { total: 2 }),
    { cart: [{ tags: [2], total: 2 }] },
    ['overwritten /cart/*'],
  ],
  [
    'the other fields of an item stay together while its counter adds up',
    { cart: [{ quantity: 1, size: 'S', price: 1 }] },
    both(more, ({ cart }) => Object.assign(cart[0], { size: 'L', price: 2 })),
    both(more, ({ cart }) => Object.assign(cart[0], { size: 'M' })),
    { cart: [{ quantity: 3, size: 'M', price: 1 }] },
    ['overwritten /cart/*/price', 'overwritten /cart/*/size'],
    COUNTED,
  ],
  [
    '[LIST-4] counters in items do not keep an array from merging',
    { cart: [TEA, POT], at: 0 },
    both(more, ({ cart }) => cart[1].quantity++, set({ at: 1 })),
    both(more, push(1)),
    { cart: [{ ...TEA, quantity: 3 }, { ...POT, quantity: 2 }, 1], at: 1 },
    [],
    COUNTED,
  ],
  [
    'counters add up in a copy of their item',
    { cart: [TEA, POT] },
    more,
    (draft) => Object.assign(draft, { cart: draft.cart.with(0, { ...TEA, quantity: 2 }) }),
    { cart: [{ ...TEA, quantity: 3 }, POT] },
    [],
    COUNTED,
  ],
  [
    '[DOC-3] two deletions reset a counter',
    { views: 3, cart: [TEA] },
    both(
      (draft) => delete draft.views,
      ({ cart }) => delete cart[0].quantity,
    ),
    both(
      (draft) => delete draft.views,
      ({ cart }) => delete cart[0].quantity,
    ),
    { cart: [{ id: 'tea' }] },
    [],
    { counters: ['/views', '/cart/*/quantity'] },
  ],
  [
    'an assigned element stays whole in merge',
    { cart: [{ id: 1, street: 'Oak', city: 'Bonn' }] },
    set({ cart: [{ id: 1, street: 'Pine', city: 'Ulm' }] }),
    set({ cart: [{ id: 1, street: 'Elm', city: 'Bonn' }] }),
    { cart: [{ id: 1, street: 'Elm', city: 'Bonn' }] },
    ['overwritten /cart/*'],
    MERGED,
  ],
  [
    'first carts keep all items, although their other fields differ',
    {},
    set({ cart: { items: [TEA], createdAt: 1, owner: { name: 'ada' } } }),
    set({ cart: { items: [POT], createdAt: 2, owner: { name: 'bob' } } }),
    { cart: { items: inAnyOrder(TEA, POT), createdAt: 2, owner: { name: 'bob' } } },
    ['overwritten /cart/createdAt', 'overwritten /cart/owner'],
    MERGED,
  ],
  [
    '[DOC-6] two users do not mix because their roles merge',
    {},
    set({ user: { name: 'ada', roles: ['admin'] } }),
    set({ user: { name: 'bob', roles: [] } }),
    { user: { name: 'bob', roles: [] } },
    ['overwritten /user'],
    { merge: ['/user/roles'] },
  ],
  [
    'one field of an element has the later value',
    { cart: [TEA] },
    more,
    (draft) => Object.assign(draft.cart[0], { quantity: 5 }),
    { cart: [{ ...TEA, quantity: 5 }] },
    ['overwritten /cart/*/quantity'],
    MERGED,
  ],
  ['counters in elements add up', { cart: [TEA] }, more, more, { cart: [{ ...TEA, quantity: 3 }] }, [], COUNTED],
  [
    'merge joins carts that are created concurrently',
    {},
    set({ cart: [TEA] }),
    set({ cart: [POT] }),
    { cart: inAnyOrder(TEA, POT) },
    [],
    { merge: ['/cart'] },
  ],
  [
    'merge joins the arrays of objects that are created concurrently',
    {},
    set({ cart: { items: [1] } }),
    set({ cart: { items: [2] } }),
    { cart: { items: inAnyOrder(1, 2) } },
    [],
    { merge: ['/*/items'] },
  ],
  [
    'merge treats assignments as edits, even beside a changed scalar',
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
    'the same value twice is no conflict',
    { a: { b: 0 } },
    set({ a: { b: 1 }, c: 1 }),
    set({ a: { b: 1 }, c: 1 }),
    { a: { b: 1 }, c: 1 },
    [],
  ],
]

describe('concurrent writes to an array', () => {
  test.each(ROWS)(
    'two concurrent writes to an array give the specified data and lost edits: %s',
    (...[, data, first, second, after, lost, declared]) => {
      for (const outcome of outcomes(data, first, second, declared)) expect(outcome).toEqual({ data: after, lost })
    },
  )
})

describe('edits of a replaced array', () => {
  const remove: Change = ({ cart }) => cart.shift()
  const stamped = (change: Change) => both(change, set({ at: 1 }))

  test.each<[string, Change, Change, inOne: unknown, inTwo: unknown]>([
    ['adds to the empty cart', set({ cart: [] }), push(1), [1], []],
    ['adds to the deleted cart', (draft) => delete draft.cart, push(1), [1], undefined],
    ['brings back no paid item', set({ cart: [{ id: 'cup' }] }), more, [{ id: 'cup' }], [{ id: 'cup' }]],
    ['finds its item by value', stamped(push(1)), remove, [POT, 1], [TEA, POT, 1]],
    ['wins whole if its item has changed', stamped(more), remove, [POT], [{ ...TEA, quantity: 2 }, POT]],
  ])(
    'an edit of a replaced array is reported as lost across regions, but within one region it %s',
    (_, first, second, inOne, inTwo) => {
      const [one, two] = outcomes({ cart: [TEA, POT] }, first, second)
      expect(one!.data.cart).toEqual(inOne)
      expect([two!.data.cart, two!.lost]).toEqual([inTwo, ['dropped /cart']])
    },
  )
})

describe('a removal of an item in `merge` that another write changes', () => {
  const remove: Change = ({ cart }) => cart.pop()
  /** The carts after both orders of the writes, in one region and in two. */
  const carts = (cart: unknown[], change: Change, declared: Declared) =>
    [...outcomes({ cart }, change, remove, declared), ...outcomes({ cart }, remove, change, declared)].map(
      ({ data }) => data.cart,
    )

  test.each<[string, before: unknown[], Change, after: unknown[], Declared]>([
    [
      'keeps a string that has taken its place',
      ['reader', 'trial'],
      set({ cart: ['reader', 'paid'] }),
      ['reader', 'paid'],
      MERGED,
    ],
    ['removes an edited object', [TEA, POT], ({ cart }) => cart[1].quantity++, [TEA], MERGED],
    ['removes an incremented counter', [1, 5], ({ cart }) => cart[1]++, [1], { ...MERGED, counters: ['/cart/*'] }],
  ])('%s', (_, before, change, after, declared) => {
    expect(carts(before, change, declared)).toEqual(Array(4).fill(after))
  })
})

test('creating an object from stale data reports a conflict if it overwrites an existing object', () => {
  const [region] = listRegions({})
  const base = region.data
  for (const cart of [{ tea: 1 }, { tea: 1, jam: 1 }]) region.write(set({ cart }))
  region.write(set({ cart: { oil: 1 } }), {}, base)
  expect([region.data, region.conflicts]).toEqual([{ cart: { oil: 1 } }, [{ pointer: '/cart', kind: 'overwritten' }]])
})

test('removing an array element is reported as a lost edit when a concurrent reorder undoes the removal', () => {
  const [eu, us] = listRegions({ cart: [1, 2] })
  eu.write(push(3))
  meet([eu, us])
  us.write(({ cart }) => cart.shift())
  us.write(set({ theme: 'dark' }))
  for (let at = 0; at < 9; at++) eu.write(set({ at }))
  eu.write(({ cart }) => cart.reverse())
  meet([eu, us])
  expect([us.data.cart, eu.conflicts]).toEqual([[3, 2, 1], [{ pointer: '/*', kind: 'dropped' }]])
})

test('an array of more than 2,048 elements is stored as one value, not as a mergeable list', () => {
  const cart = Array.from({ length: 2_048 }, () => 0)
  for (const { data } of outcomes({ cart }, push(1), push(2))) expect(data.cart).toEqual([...cart, 2])
})

test('an item that is added again and again is kept each time, here and at a peer', () => {
  const [eu, us] = listRegions({ cart: [] })
  for (let count = 0; count < 9; count++) eu.write(push('tea'))
  us.take(eu)
  for (const { data } of [eu, us]) expect(data.cart).toEqual(Array(9).fill('tea'))
})
