/** An export of a session is edited with Automerge, and merged back. */
import * as A from '@automerge/automerge'
import { exportDocument, mergeDocument } from '@sojourn/automerge'
import type { AnyData, Session } from '@sojourn/core'
import type { Replica, ReplicaOptions } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { closeOpened, open, refuses } from '#support/regions/replica.js'

afterEach(closeOpened)

type Edit = (draft: AnyData) => unknown

/** An exported session. `edit` changes its document, and `merge` merges the latest state of that. */
const exported = async (data: object, only: string[], counters: string[] = [], options?: Partial<ReplicaOptions>) => {
  const sessions = await open(options)
  const { id } = await sessions.create(data)
  let document: A.Doc<AnyData> = (await exportDocument(sessions, id, { only, counters }))!
  return {
    sessions,
    id,
    document,
    edit(edit: Edit) {
      document = A.change(document, edit)
      return document
    },
    update: (edit: Edit) => sessions.update(id, (draft) => void edit(draft)),
    merge: async (given = document) => (await mergeDocument(sessions, id, given, { only })).data,
    async outcome(given = document) {
      const { data, dropped } = await mergeDocument(sessions, id, given, { only })
      return { data, dropped }
    },
  }
}

const editedExport = async (sessions: Replica, id: string, edit: Edit) =>
  A.change((await exportDocument(sessions, id, { counters: ['/views'] }))!, edit)

const reloaded = (document: A.Doc<AnyData>): A.Doc<AnyData> => A.load(A.save(document))

describe('exportDocument', () => {
  it('shows only the fields of `only`, and exports those of `counters` as Counter', async () => {
    const data = { role: 'guest', views: 2, profile: { name: 'Ada', key: 'secret' }, cart: [{ quantity: 1, price: 3 }] }
    const { document } = await exported(data, ['/views', '/profile/name', '/cart'], ['/views', '/cart/*/quantity'])
    expect(reloaded(document)).toStrictEqual({
      views: new A.Counter(2),
      profile: { name: 'Ada' },
      cart: [{ quantity: new A.Counter(1), price: 3 }],
    })
  })

  it("has nested objects that work with Automerge's functions", async () => {
    const { edit } = await exported({ profile: { name: 'Ada' }, views: 1 }, ['/*'])
    expect(A.getConflicts(edit((draft) => draft.views++).profile, 'name')).toBeUndefined()
  })

  it('refuses a pointer into an array, and an unknown option', async () => {
    const { sessions, id } = await exported({ cart: [{ quantity: 1 }] }, [])
    await refuses(exportDocument(sessions, id, { only: ['/cart/*/quantity'] }), 'INVALID_OPTION', { option: 'only' })
    await refuses(exportDocument(sessions, id, { onyl: [] } as never), 'INVALID_OPTION')
  })

  it('takes the index that `map` passes for no options', async () => {
    const { sessions, id } = await exported({ views: 1 }, [])
    const documents = await Promise.all([id].map(exportDocument.bind(null, sessions)))
    expect(documents).toEqual([{ views: 1 }])
  })

  it('gives two exports different actors, so that their edits merge', async () => {
    const { sessions, id, merge } = await exported({ cart: ['tea'] }, ['/cart'])
    const milk = await editedExport(sessions, id, (draft) => draft.cart.push('milk'))
    const honey = await editedExport(sessions, id, (draft) => draft.cart.push('honey'))
    const { cart } = await merge(A.merge(milk, honey))
    expect(cart.toSorted()).toEqual(['honey', 'milk', 'tea'])
  })
})

describe('mergeDocument and the writes in between', () => {
  it('keeps the items and increments of both sides', async () => {
    const { edit, update, merge, sessions, id } = await exported({ cart: ['tea'], views: 1 }, ['/*'], ['/views'])
    edit((draft) => draft.cart.push('jam'))
    edit((draft) => draft.views.increment(2))
    await update((draft) => draft.cart.push('milk'))
    await sessions.increment(id, '/views', 4)
    expect(await merge()).toEqual({ cart: ['tea', 'milk', 'jam'], views: 7 })
  })

  it('finds an item without an id that the session has changed', async () => {
    const cart = [{ name: 'tea', quantity: 1 }, { name: 'jam' }]
    const { edit, update, merge } = await exported({ cart }, ['/cart'], [], { session: { merge: ['/cart'] } })
    await update((draft) => Object.assign(draft.cart[0], { name: 'green tea' }))
    edit((draft) => Object.assign(draft.cart[0], { quantity: 2 }))
    edit((draft) => draft.cart.splice(1, 1))
    expect(await merge()).toEqual({ cart: [{ name: 'green tea', quantity: 2 }] })
  })

  it('drops the edit of an object that was replaced or deleted', async () => {
    const data = { address: { city: 'Rome', street: 'Via Appia' }, gift: { text: 'hi' }, step: 1 }
    const { edit, update, merge } = await exported(data, ['/address', '/gift/text', '/step'])
    await update((draft) => Object.assign(draft, { address: { city: 'Oslo', street: 'Storgata' } }))
    await update((draft) => delete draft.gift)
    edit((draft) => Object.assign(draft.address, { street: 'Via Giulia' }))
    edit((draft) => Object.assign(draft.gift, { text: 'ho' }))
    edit((draft) => Object.assign(draft, { step: 2 }))
    expect(await merge()).toEqual({ address: { city: 'Oslo', street: 'Storgata' }, step: 2 })
  })

  it('writes an assigned object or array whole, and merges one that was changed in place', async () => {
    const data = { assigned: { a: 1, b: 1 }, changed: { a: 1, b: 1 }, pair: [1, 2] }
    const { edit, update, merge } = await exported(data, ['/*'])
    await update((draft) => Object.assign(draft.assigned, { b: 2 }))
    await update((draft) => Object.assign(draft.changed, { b: 2 }))
    await update((draft) => draft.pair.push(3))
    edit((draft) => Object.assign(draft, { assigned: { a: 2, b: 1 }, pair: [4, 5] }))
    edit((draft) => Object.assign(draft.changed, { a: 2 }))
    expect(await merge()).toEqual({ assigned: { a: 2, b: 1 }, changed: { a: 2, b: 2 }, pair: [4, 5] })
  })

  it('writes an assigned item whole, with its counter, while the counter of another item adds up', async () => {
    const cart = [
      { sku: 'tea', quantity: 3 },
      { sku: 'jam', quantity: 3 },
    ]
    const { edit, merge, document } = await exported({ cart }, ['/cart'], ['/cart/*/quantity'])
    const setTeaAndAddJam: Edit = (draft) => {
      draft.cart[0] = { sku: 'tea', quantity: new A.Counter(1) }
      draft.cart[1].quantity.increment(1)
    }
    await merge(A.change(reloaded(document), setTeaAndAddJam))
    edit(setTeaAndAddJam)
    expect((await merge()).cart).toEqual([
      { sku: 'tea', quantity: 1 },
      { sku: 'jam', quantity: 5 },
    ])
  })

  it.each([
    ['another item', { product: 'tea' }, { product: 'jam' }],
    ['another variant', { productId: 7, size: 42 }, { productId: 7, size: 44 }],
    ['another string', 'tea', 'jam'],
  ])('keeps %s that the document has inserted where both sides have removed one', async (_, removed, inserted) => {
    const { edit, update, outcome } = await exported({ cart: ['egg', removed] }, ['/cart'])
    edit((draft) => draft.cart.splice(1, 1, inserted))
    await update((draft) => draft.cart.pop())
    expect(await outcome()).toEqual({ data: { cart: ['egg', inserted] }, dropped: [] })
  })

  it.each([
    ['a string', 'tea', 'tea'],
    ['an object', { product: 'tea' }, { product: 'tea' }],
    ['a changed item with an id', { sku: 'tea', quantity: 1 }, { sku: 'tea', quantity: 2 }],
  ])('does not restore %s that the document has moved, and the session has removed', async (_, item, moved) => {
    const { edit, update, outcome } = await exported({ cart: ['jam', 'egg', item] }, ['/cart'])
    edit((draft) => draft.cart.splice(0, 3, moved, 'egg', 'jam'))
    await update((draft) => draft.cart.pop())
    expect(await outcome()).toEqual({ data: { cart: ['egg', 'jam'] }, dropped: ['/cart/0'] })
  })

  it('adds only the items beyond those that the document has moved, if the session has emptied the list', async () => {
    const { edit, update, merge } = await exported({ cart: ['tea'] }, ['/cart'])
    edit((draft) => draft.cart.splice(0, 1, 'tea', 'tea'))
    await update((draft) => Object.assign(draft, { cart: [] }))
    expect(await merge()).toEqual({ cart: ['tea'] })
  })

  it('keeps an inserted item if another region has removed the one that was in its place', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { id } = await regions.eu.create({ cart: [{ product: 'tea' }] }, { write: 'all' })
    const document = await editedExport(regions.eu, id, (draft) => draft.cart.splice(0, 1, { product: 'jam' }))
    await regions.cut('eu', 'us')
    await regions.us.update(id, (draft) => void draft.cart.pop())
    await mergeDocument(regions.eu, id, document, { only: ['/cart'] })
    await regions.heal('eu', 'us')
    await regions.settled()
    expect((await regions.us.get(id))?.data).toEqual({ cart: [{ product: 'jam' }] })
  })

  it.each([{}, { cart: null }])(
    'keeps the first items of both sides in %j, if requests declare the list',
    async (data) => {
      const only = ['/cart', '/shop/wishes']
      const { edit, merge, sessions, id } = await exported(data, only)
      edit((draft) => Object.assign(draft, { cart: ['jam'], shop: { wishes: ['cup'] } }))
      const fields = { cart: ['milk'], shop: { wishes: ['pot'] } }
      await sessions.update(id, (draft) => void Object.assign(draft, fields), { merge: only })
      expect(await merge()).toEqual({ cart: ['milk', 'jam'], shop: { wishes: ['pot', 'cup'] } })
    },
  )

  it('joins the lists inside an object that both sides have created, if both declare that object', async () => {
    const { edit, sessions, id } = await exported({}, ['/cart'])
    const document = edit((draft) => Object.assign(draft, { cart: { items: [17] } }))
    await sessions.update(id, (draft) => void Object.assign(draft, { cart: { items: [19] } }), { merge: ['/cart'] })
    const { data } = await mergeDocument(sessions, id, document, { only: ['/cart'], merge: ['/cart'] })
    expect(data.cart.items.toSorted()).toEqual([17, 19])
  })

  it('writes an undeclared array whole if both sides have created it, even if a request has edited it since', async () => {
    const { edit, update, merge } = await exported({}, ['/*'])
    const fields = { position: [48.1, 11.5], route: ['Rome', 'Bern'], topics: ['art'] }
    edit((draft) => Object.assign(draft, fields))
    await update((draft) => Object.assign(draft, { position: [52.5, 13.4], route: ['Oslo', 'Riga'], topics: ['art'] }))
    await update((draft) => draft.topics.push('law'))
    expect(await merge()).toEqual(fields)
  })

  it('writes new coordinates whole in a session that stores all new arrays as elements', async () => {
    const { edit, update, merge } = await exported({}, ['/position'])
    for (const key of 'abcdefghi') {
      await update((draft) => Object.assign(draft, { [key]: [1] }))
      await update((draft) => draft[key].push(2))
    }
    edit((draft) => Object.assign(draft, { position: [48.1, 11.5] }))
    await update((draft) => Object.assign(draft, { position: [52.5, 13.4] }))
    expect((await merge()).position).toEqual([48.1, 11.5])
  })

  it('stores an unsigned integer, and a field whose object was null', async () => {
    const { edit, merge } = await exported({ address: null }, ['/quantity', '/address/city'])
    const document = edit((draft) => Object.assign(draft, { quantity: new A.Uint(2), address: { city: 'Bern' } }))
    expect(await merge(reloaded(document))).toEqual({ quantity: 2, address: { city: 'Bern' } })
  })

  it('keeps the order of keys in the items of a list', async () => {
    const { edit, merge } = await exported({ cart: [{ sku: 'tea', quantity: 1 }] }, ['/cart'])
    edit((draft) => draft.cart.push({ sku: 'jam', quantity: 2 }))
    expect(JSON.stringify(await merge())).toBe('{"cart":[{"sku":"tea","quantity":1},{"sku":"jam","quantity":2}]}')
  })

  it('converts every kind of value, and keeps the order of keys', async () => {
    const { edit, merge } = await exported({ note: 'tea', cart: { tea: 1, cup: 1 } }, ['/*'])
    const values = { at: new Date(5), bytes: Uint8Array.of(1), none: null, half: 0.5 }
    edit((draft) => Object.assign(draft, values, { label: new A.ImmutableString('gift'), views: new A.Counter(3) }))
    edit((draft) => A.splice(draft, ['note'], 0, 0, 'green '))
    edit((draft) => Object.assign(draft.cart, { jam: 1 }))
    const data = await merge()
    expect(data).toMatchObject({ ...values, label: 'gift', views: 3, note: 'green tea' })
    expect(Object.keys(data.cart)).toEqual(['tea', 'cup', 'jam'])
  })

  it('merges the export of an empty session', async () => {
    const { edit, merge } = await exported({}, ['/cart'])
    edit((draft) => Object.assign(draft, { cart: ['tea'] }))
    expect(await merge()).toEqual({ cart: ['tea'] })
  })

  it('merges more lists than a call can name', async () => {
    const names = Array.from({ length: 65 }, (_, index) => `list ${index}`)
    const lists = Object.fromEntries(names.map((name) => [name, []]))
    const { edit, update, merge } = await exported({ lists }, ['/lists'])
    await update((draft) => draft.lists['list 64'].push('milk'))
    edit((draft) => names.map((name) => draft.lists[name].push('jam')))
    expect((await merge()).lists['list 64']).toEqual(['milk', 'jam'])
  })
})

describe('the option only of mergeDocument', () => {
  it('is required', async () => {
    const { sessions, id, document } = await exported({}, [])
    for (const options of [undefined, {}])
      await refuses(mergeDocument(sessions, id, document, options as never), 'INVALID_OPTION', { option: 'only' })
  })

  it.each<[string, Edit, object]>([
    ['sets another field', (draft) => Object.assign(draft, { role: 'admin' }), { name: 'Ada' }],
    ['sets a neighbour', (draft) => Object.assign(draft.user, { isBanned: false, name: 'Eve' }), { name: 'Eve' }],
    ['replaces the object around it', (draft) => Object.assign(draft, { user: { name: 'Eve' } }), { name: 'Eve' }],
    ['puts a string in its place', (draft) => Object.assign(draft, { user: 'admin' }), {}],
    ['deletes that object', (draft) => delete draft.user, {}],
  ])('protects the other fields from a document that %s', async (_, attempt, user) => {
    for (const atomic of [[], ['/user'], ['']]) {
      const data = { role: 'guest', user: { name: 'Ada', isBanned: true } }
      const { edit, merge } = await exported(data, ['/user/name'], [], { session: { atomic } })
      edit(attempt)
      expect(await merge()).toEqual({ role: 'guest', user: { ...user, isBanned: true } })
    }
  })

  it('creates the object around a field, but does not replace one that the export lacked', async () => {
    const { edit, update, merge } = await exported({}, ['/user/name', '/shop/theme', '/admin/theme'])
    await update((draft) => Object.assign(draft, { user: { name: 'Ada', isBanned: true } }))
    edit((draft) => Object.assign(draft, { user: { name: 'Eve' }, shop: { theme: 'dark', vat: 0 }, admin: {} }))
    expect(await merge()).toEqual({ user: { name: 'Eve', isBanned: true }, shop: { theme: 'dark' } })
  })

  it('holds for an export that has shown more', async () => {
    const { sessions, id, merge } = await exported({ role: 'guest', cart: [] }, ['/cart'])
    const document = await editedExport(sessions, id, (draft) => Object.assign(draft, { role: 'admin', cart: ['tea'] }))
    expect(await merge(document)).toEqual({ role: 'guest', cart: ['tea'] })
  })
})

describe('one export takes one merge', () => {
  const addJam: Edit = (draft) => {
    draft.cart.push('jam')
    draft.views.increment(1)
  }

  it('changes nothing at a repeat, and refuses further edits', async () => {
    const { edit, merge, sessions, id, document } = await exported({ cart: [], views: 0 }, ['/*'], ['/views'])
    const first = edit(addJam)
    const fork = A.change(reloaded(first), addJam)
    const second = edit(addJam)
    expect(await merge(second)).toEqual({ cart: ['jam', 'jam'], views: 2 })
    const { written } = (await sessions.get(id))!
    for (const repeated of [document, first, reloaded(second)]) await merge(repeated)
    for (const later of [fork, edit(addJam)]) await refuses(merge(later), 'DOCUMENT_OUTDATED')
    expect((await sessions.get(id))?.written).toBe(written)
  })

  it('applies overlapping merges once each', async () => {
    const { edit, merge, document } = await exported({ cart: [], views: 0 }, ['/*'], ['/views'])
    const other = A.change(reloaded(document), addJam)
    const edited = edit(addJam)
    await Promise.all([edited, edited, other, edited, other].map(merge))
    expect(await merge()).toEqual({ cart: ['jam', 'jam'], views: 2 })
  })

  it('remembers a merge when the data is replaced, and under a new id', async () => {
    const { edit, merge, sessions, id } = await exported({ cart: [], views: 0 }, ['/*'], ['/views'])
    const document = edit(addJam)
    await merge()
    await sessions.replace(id, { cart: [] })
    const rotated = await sessions.rotate(id)
    expect((await mergeDocument(sessions, rotated.id, document, { only: ['/*'] })).data).toEqual({ cart: [] })
  })

  it('refuses a later edit of an added item, which could reach a variant that has taken its place', async () => {
    const { edit, update, merge, sessions, id } = await exported({ cart: [] }, ['/cart'])
    edit((draft) => draft.cart.push({ productId: 7 }))
    await merge()
    await update((draft) => draft.cart.splice(0, 1, { productId: 7, size: 'L' }))
    edit((draft) => Object.assign(draft.cart[0], { quantity: 2 }))
    await refuses(merge(), 'DOCUMENT_OUTDATED')
    expect((await sessions.get(id))?.data).toEqual({ cart: [{ productId: 7, size: 'L' }] })
  })

  it('stores a text that the document has edited in place, and a request has removed', async () => {
    const { edit, update, outcome } = await exported({ cart: ['tea', 'jam'] }, ['/cart'])
    await update((draft) => draft.cart.shift())
    edit((draft) => A.updateText(draft, ['cart', 0], 'green tea'))
    expect(await outcome()).toEqual({ data: { cart: ['green tea', 'jam'] }, dropped: [] })
  })

  it('knows the merges of other regions, even if both have merged during a partition', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const only = ['/cart', '/views']
    const { id } = await regions.eu.create({ cart: [], views: 0 }, { write: 'all' })
    const inEu = await editedExport(regions.eu, id, addJam)
    const inUs = await editedExport(regions.us, id, addJam)
    await regions.cut('eu', 'us')
    await mergeDocument(regions.eu, id, inEu, { only })
    await mergeDocument(regions.us, id, inUs, { only })
    await regions.heal('eu', 'us')
    await regions.settled()
    for (const region of regions.all)
      for (const document of [inEu, inUs])
        expect((await mergeDocument(region, id, document, { only })).data).toEqual({ cart: ['jam', 'jam'], views: 2 })
  })
})

describe('a document that cannot be merged', () => {
  it('is refused if it is no export of this session', async () => {
    const { sessions, id, merge, edit, update } = await exported({ cart: [] }, ['/cart'])
    const other = await sessions.create({ cart: [] })
    const addTea: Edit = (draft) => draft.cart.push('tea')
    const edited = edit(addTea)
    await update((draft) => Object.assign(draft, { theme: 'dark' }))
    const combined = A.merge(A.clone(edited), await editedExport(sessions, id, addTea))
    const foreign = await editedExport(sessions, other.id, addTea)
    for (const document of [A.from({ cart: ['tea'] }), A.init(), foreign, combined, A.save(edited), {}, null])
      await refuses(merge(document as never), 'DOCUMENT_INVALID')
    expect((await sessions.get(id))?.data).toEqual({ cart: [], theme: 'dark' })
  })

  it('changes nothing if its data is too large or invalid, and merges once that is corrected', async () => {
    const limits = { maxSessionBytes: 2_048 }
    const { edit, merge } = await exported({ cart: [] }, ['/cart', '/note'], [], { limits })
    edit((draft) => draft.cart.push('tea'))
    edit((draft) => Object.assign(draft, { note: new A.ImmutableString('x'.repeat(2_048)) }))
    await refuses(merge(), 'SESSION_TOO_LARGE')
    edit((draft) => Object.assign(draft, { note: 2n ** 60n }))
    await refuses(merge(), 'INVALID_DATA', { path: '/note' })
    edit((draft) => delete draft.note)
    expect(await merge()).toEqual({ cart: ['tea'] })
  })

  it('is refused if Automerge holds back some of its changes', async () => {
    const { sessions, id, edit, update, merge } = await exported({ cart: ['tea'] }, ['/cart'])
    const change = A.getLastLocalChange(edit((draft) => draft.cart.push('jam')))!
    await update((draft) => draft.cart.push('milk'))
    const [document] = A.applyChanges((await exportDocument(sessions, id))!, [change])
    await refuses(merge(document), 'DOCUMENT_INVALID')
  })

  it('is refused if it has the key __proto__', async () => {
    const { document, merge } = await exported({ cart: [] }, ['/*'])
    A.getBackend(document).putObject('_root', '__proto__', { role: 'admin' })
    await refuses(merge(reloaded(document)), 'INVALID_DATA')
  })

  it('does not revive an ended session', async () => {
    const { sessions, id, edit, merge } = await exported({ cart: [] }, ['/cart'])
    edit((draft) => draft.cart.push('tea'))
    await sessions.end(id)
    await refuses(merge(), 'SESSION_NOT_FOUND')
    expect(await sessions.count()).toBe(0)
  })
})

describe('the dropped edits of a merge', () => {
  const DATA = {
    outline: [{ heading: 'Intro', views: 1, points: [{ text: 'a' }] }, { heading: 'End' }],
    address: { city: 'Rome', zip: 1, tags: ['home'] },
    gift: { text: 'hi' },
  }
  const set =
    (fields: object): Edit =>
    (draft) =>
      Object.assign(draft, fields)
  const wrapperOf = (sessions: Replica, replace: (...call: Parameters<Replica['replace']>) => unknown): Replica =>
    Object.assign(Object.create(sessions), {
      lifetimes: sessions.lifetimes.bind(sessions),
      get: sessions.get.bind(sessions),
      mergeLog: sessions.mergeLog.bind(sessions),
      replace,
    })
  const rename: Edit = (draft) => Object.assign(draft.outline[0], { heading: 'Start' })
  const move = set({ address: { city: 'Oslo', zip: 2, tags: ['home'] } })

  it.each<[string, Edit, Edit, string[]]>([
    ['an edit of a replaced item', (draft) => draft.outline[0].points.push('b'), rename, ['/outline/0/points/1']],
    ['an edit of a removed item', rename, (draft) => draft.outline.shift(), ['/outline/0/heading']],
    [
      'an assignment to a removed item',
      (draft) => Object.assign(draft.outline, { 1: { heading: 'Exit' } }),
      (draft) => draft.outline.pop(),
      ['/outline/1'],
    ],
    [
      'an increment that another write resembles',
      (draft) => draft.outline[0].views.increment(1),
      (draft) => draft.outline[0].views++,
      ['/outline/0/views'],
    ],
    ['a deletion in a replaced object', (draft) => delete draft.address.zip, move, ['/address/zip']],
    ['a removal in a replaced object', (draft) => draft.address.tags.pop(), move, ['/address/tags']],
    [
      'a removal of an item that a new list has in another form',
      (draft) => draft.outline.pop(),
      set({ outline: [{ heading: 'Exit' }] }),
      ['/outline'],
    ],
    [
      'no move of a changed item, which keeps the change',
      (draft) => draft.outline.unshift({ ...draft.outline.pop() }),
      (draft) => Object.assign(draft.outline[1], { heading: 'Exit' }),
      [],
    ],
    [
      'a field whose object has become a string',
      (draft) => Object.assign(draft.gift, { text: 'ho' }),
      set({ gift: 'none' }),
      ['/gift/text'],
    ],
    ['no edit that both sides have made', (draft) => draft.outline.pop(), (draft) => draft.outline.pop(), []],
    ['no edit of an item that has moved', rename, (draft) => draft.outline.unshift('Title'), []],
    ['no object that overwrites another', set({ address: { city: 'Bern' } }), move, []],
  ])('list %s', async (_, onDevice, inRequest, dropped) => {
    const { edit, update, outcome } = await exported(DATA, ['/outline', '/address', '/gift/text'], ['/outline/*/views'])
    edit(onDevice)
    await update(inRequest)
    expect((await outcome()).dropped).toEqual(dropped)
  })

  it.each([[[]], [[{ id: 3 }]]])('list no removal of an item whose id a new list lacks, adding %j', async (added) => {
    const { edit, update, outcome } = await exported({ cart: [{ id: 1 }] }, ['/cart'])
    edit((draft) => draft.cart.splice(0, 1, ...added))
    await update((draft) => Object.assign(draft, { cart: [{ id: 2 }] }))
    expect(await outcome()).toEqual({ data: { cart: [{ id: 2 }, ...added] }, dropped: [] })
  })

  it('list an increment whose item is removed just before the write, after other writes have delayed it', async () => {
    const { edit, update, sessions, id } = await exported({ cart: [{ count: 1 }] }, ['/cart'], ['/cart/*/count'])
    let attempts = 0
    const busy = wrapperOf(sessions, async (...call) => {
      await update((draft) => (++attempts <= 3 ? Object.assign(draft, { attempts }) : draft.cart.pop()))
      return sessions.replace(...call)
    })
    const document = edit((draft) => draft.cart[0].count.increment(1))
    expect((await mergeDocument(busy, id, document, { only: ['/cart'] })).dropped).toEqual(['/cart/0/count'])
  })

  it('list no edit of a nested item that a request has changed in place', async () => {
    const { edit, update, outcome } = await exported(DATA, ['/outline'], [], { session: { merge: ['/outline'] } })
    edit((draft) => Object.assign(draft.outline[0].points[0], { isDone: true }))
    await update((draft) => Object.assign(draft.outline[0].points[0], { text: 'b' }))
    const { data, dropped } = await outcome()
    expect([data.outline[0].points, dropped]).toEqual([[{ text: 'b', isDone: true }], []])
  })

  it('list no edit of an atomic list, which loses no other write either', async () => {
    const { edit, outcome, sessions } = await exported(DATA, ['/outline'], [], { session: { atomic: ['/outline'] } })
    edit((draft) => draft.outline.splice(1, 1, { heading: 'Exit' }))
    expect((await outcome()).dropped).toEqual([])
    expect(sessions.status().conflicts).toEqual({})
  })

  it('list the edits outside of only, whether or not they guess a hidden value', async () => {
    const { edit, outcome } = await exported({ pin: 1, user: { name: 'Ada', pin: 2 } }, ['/user/name'])
    edit(set({ pin: 1, role: 'admin', user: { name: 'Eve', pin: 2 } }))
    expect((await outcome()).dropped.toSorted()).toEqual(['/pin', '/role', '/user/pin'])
    expect((await outcome()).dropped).toEqual([])
  })

  it('are right if a write comes between the read and the write of the merge, which no number of writes stops', async () => {
    const { edit, sessions, id } = await exported({ likes: { count: 0 }, views: 0 }, ['/likes'], ['/likes/count'])
    const mergeAfter = (document: A.Doc<AnyData>, write: () => Promise<unknown>) => {
      const busy = {
        get: sessions.get.bind(sessions),
        lifetimes: sessions.lifetimes.bind(sessions),
        mergeLog: sessions.mergeLog.bind(sessions),
        replace: (...call: Parameters<Replica['replace']>) => write().then(() => sessions.replace(...call)),
      }
      return mergeDocument(busy as unknown as Replica, id, document, { only: ['/likes'] })
    }
    const like: Edit = (draft) => draft.likes.count.increment(1)
    const liked = await mergeAfter(edit(like), () => sessions.increment(id, '/views', 1))
    expect([liked.data.likes, liked.dropped]).toEqual([{ count: 1 }, []])
    const again = (await exportDocument(sessions, id, { only: ['/likes'], counters: ['/likes/count'] }))!
    const reset = await mergeAfter(A.change(again, like), () =>
      sessions.update(id, (draft) => void set({ likes: { count: 5 } })(draft)),
    )
    expect([reset.data.likes, reset.dropped]).toEqual([{ count: 5 }, ['/likes/count']])
  })

  it('leave the result a session', async () => {
    const { edit, sessions, id } = await exported({ cart: [] }, ['/cart'])
    const document = edit((draft) => draft.cart.push('tea'))
    const merged: Session = await mergeDocument(sessions, id, document, { only: ['/cart'] })
    const session = (await sessions.get(id))!
    expect([JSON.stringify(merged), merged.written]).toEqual([JSON.stringify(session), session.written])
  })
})
