/**
 * A device edits an export, merges it and exports again, while requests write the session. Carts have items without
 * ids, equal items, and items that share their strings. Lists and the objects around fields may be missing or null.
 *
 * The oracle gives each item a number that Sojourn never sees. Its rule: each edit of the document is in the session or
 * in `dropped`, and no item changes that nobody has edited.
 */
import * as A from '@automerge/automerge'
import { exportDocument, mergeDocument } from '@sojourn/automerge'
import type { AnyData } from '@sojourn/core'
import { idsOf } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import * as fc from 'fast-check'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, open } from '#support/regions/replica.js'
import { runs } from '#support/runs.js'

afterEach(closeOpened)

const only = ['/cart', '/address/city']

const product = fc.integer({ min: 17, max: 19 })
/** All lines of a cart have one of these shapes. */
const SHAPES = {
  strings: (number: number) => `product ${number}`,
  numbers: (number: number) => number,
  'shared strings': (number: number) => ({ product: number, size: 'M', quantity: 1 }),
  names: (number: number) => ({ name: `product ${number}`, quantity: 1 }),
  ids: (number: number) => ({ productId: number % 2, size: number < 19 ? 'M' : 'L', quantity: 1 }),
}
type Shape = keyof typeof SHAPES

const KINDS = ['insert', 'insert', 'remove', 'exchange', 'assign', 'change', 'change', 'city'] as const
const edit = fc.record({ kind: fc.constantFrom(...KINDS), pick: fc.nat(11), product })
const step = fc.oneof(
  { weight: 10, arbitrary: fc.record({ do: fc.constant('edit' as const), edit }) },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('write' as const), edit, isDeclared: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('clear address' as const), to: fc.constantFrom(null, 'none') }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('merge' as const) }) },
)
const history = fc.record({
  shape: fc.constantFrom(...(Object.keys(SHAPES) as Shape[])),
  hasCounters: fc.boolean(),
  products: fc.option(fc.array(product, { maxLength: 2 }), { nil: undefined }),
  address: fc.constantFrom(undefined, null, { city: 'Rome' }),
  steps: fc.array(step, { minLength: 12, maxLength: 30, size: 'max' }),
})
type ValueOf<T> = T extends fc.Arbitrary<infer V> ? V : never
type Edit = ValueOf<typeof edit>
type History = ValueOf<typeof history>

/** An item as the oracle knows it. `writes` counts how often a request has replaced the object in its place. */
interface Line {
  readonly number: number
  readonly value: AnyData
  readonly writes: number
}

const textOf = (value: AnyData): string => JSON.stringify(value, ['product', 'productId', 'name', 'size', 'quantity'])
const plain = (value: AnyData): AnyData => JSON.parse(JSON.stringify(value))
const nameOf = (value: AnyData): string => textOf(typeof value === 'object' ? { ...value, quantity: 0 } : value)
const sorted = (values: readonly AnyData[]) => values.map(textOf).sort()

class Shop {
  readonly #sessions: Replica
  readonly #id: string
  readonly #history: History
  #lastNumber = 0
  /** The session's lines, those of the document, and those that the document had at its export. */
  #stored: Line[]
  #lines: Line[] = []
  #base: Line[] = []
  /** The lines that the document has assigned, each with the number of the line that it replaces. */
  #assigned = new Map<number, number>()
  #document!: A.Doc<AnyData>
  #baseCity: string | undefined

  constructor(sessions: Replica, id: string, history: History, cart: readonly AnyData[]) {
    this.#sessions = sessions
    this.#id = id
    this.#history = history
    this.#stored = cart.map((value) => this.#lineOf(value))
  }

  #lineOf(value: AnyData): Line {
    return { number: ++this.#lastNumber, value, writes: 0 }
  }

  async #data(): Promise<AnyData> {
    return (await this.#sessions.get(this.#id))!.data
  }

  async export(): Promise<void> {
    const counters = this.#history.hasCounters ? ['/cart/*/quantity'] : []
    this.#document = (await exportDocument(this.#sessions, this.#id, { only, counters }))!
    this.#lines = [...this.#stored]
    this.#base = [...this.#lines]
    this.#baseCity = this.#document.address?.city
    this.#assigned.clear()
  }

  edit({ kind, pick, product }: Edit): void {
    const { shape, hasCounters } = this.#history
    const line = this.#lineOf(SHAPES[shape](product))
    const isObject = typeof line.value === 'object'
    const item = isObject && hasCounters ? { ...line.value, quantity: new A.Counter(1) } : line.value
    const index = pick % (this.#lines.length + (kind === 'insert' ? 1 : 0))
    const old = this.#lines[index]
    this.#document = A.change(this.#document, (draft) => {
      if (kind === 'city') {
        draft.address ??= {}
        draft.address.city = `city ${line.number}`
      } else if (kind === 'insert' || (old && kind === 'exchange')) {
        draft.cart ??= []
        draft.cart.splice(index, kind === 'insert' ? 0 : 1, item)
        this.#lines.splice(index, kind === 'insert' ? 0 : 1, line)
      } else if (old && kind === 'remove') {
        draft.cart.splice(index, 1)
        this.#lines.splice(index, 1)
      } else if (old && kind === 'assign') {
        draft.cart[index] = item
        this.#lines[index] = line
        this.#assigned.set(line.number, this.#assigned.get(old.number) ?? old.number)
      } else if (old && isObject) {
        if (hasCounters) draft.cart[index].quantity.increment(1)
        else draft.cart[index].quantity++
        this.#lines[index] = { ...old, value: { ...old.value, quantity: old.value.quantity + 1 } }
      }
    })
  }

  /** A request that exchanges or assigns an item is two requests here, because Sojourn cannot tell those apart. */
  async write({ kind, pick, product }: Edit, isDeclared: boolean): Promise<void> {
    const update = (change: (draft: AnyData) => unknown, merge = ['/cart']) =>
      this.#sessions.update(this.#id, (draft) => void change(draft), { merge })
    const index = pick % (this.#stored.length + (kind === 'insert' ? 1 : 0))
    const old = this.#stored[index]
    if (kind === 'city') return void (await update((draft) => Object.assign(draft, { address: { city: 'Oslo' } })))
    if (kind === 'change') {
      if (typeof old?.value !== 'object') return
      await update((draft) => draft.cart[index].quantity++, isDeclared ? ['/cart'] : [])
      const value = { ...old.value, quantity: old.value.quantity + 1 }
      this.#stored[index] = { ...old, value, writes: old.writes + (isDeclared ? 0 : 1) }
      return
    }
    if (kind !== 'insert' && old) await this.#splice(update, index)
    if (kind !== 'remove') await this.#splice(update, index || 0, SHAPES[this.#history.shape](product))
  }

  /** Removes or inserts an item. Of equal strings, Sojourn may take another one, so the oracle follows its choice. */
  async #splice(update: (change: (draft: AnyData) => unknown) => Promise<unknown>, index: number, ...added: AnyData[]) {
    const lines = new Map(idsOf((await this.#data()).cart ?? []).map((id, at) => [id, this.#stored[at]]))
    await update((draft) => {
      draft.cart ??= []
      draft.cart.splice(index, 1 - added.length, ...added)
    })
    const { cart } = await this.#data()
    this.#stored = idsOf(cart).map((id, at) => lines.get(id) ?? this.#lineOf(plain(cart[at])))
  }

  async clearAddress(address: unknown): Promise<void> {
    await this.#sessions.update(this.#id, (draft) => void Object.assign(draft, { address }))
  }

  async merge(): Promise<void> {
    const before = await this.#data()
    // New lists of numbers are joined only if the call itself declares them.
    const options = { only, merge: this.#history.shape === 'numbers' ? ['/cart'] : [] }
    const { data, dropped } = await mergeDocument(this.#sessions, this.#id, this.#document, options)
    this.#checkCity(before, data, dropped)
    this.#checkCart(before.cart ?? [], data.cart ?? [], dropped)
  }

  #checkCity(before: AnyData, after: AnyData, dropped: readonly string[]): void {
    const city = this.#document.address?.city
    const isDropped = dropped.includes('/address/city')
    if (city === this.#baseCity) expect(isDropped).toBe(false)
    if (city === this.#baseCity || isDropped) expect(after.address).toEqual(before.address)
    else expect(after.address).toEqual({ city })
    if (isDropped) expect([before.address === 'none' || this.#baseCity !== undefined]).toEqual([true])
  }

  #checkCart(before: AnyData[], after: AnyData[], dropped: readonly string[]): void {
    const { expected, doubtful } = this.#expectedLines(dropped)
    const certain = (values: AnyData[]) => sorted(values.filter((value) => !doubtful.has(nameOf(value))))
    expect(certain(after), `dropped: ${dropped}`).toEqual(certain(expected.map(({ value }) => value)))
    const old = new Map(idsOf(before).map((id, at) => [id, this.#stored[at]!.number]))
    const take = (isIt: (line: Line) => boolean) =>
      expected.some(isIt) ? expected.splice(expected.findIndex(isIt), 1)[0] : undefined
    const kept = idsOf(after).map((id) => take(({ number }) => number === old.get(id)))
    this.#stored = after.map((value, at) => {
      const line = kept[at] ?? take((candidate) => textOf(candidate.value) === textOf(value)) ?? this.#lineOf(value)
      return { ...line, value: plain(value) }
    })
  }

  /** Applies the document's edits to the stored lines, except for the dropped ones, each of which needs a reason. */
  #expectedLines(dropped: readonly string[]) {
    const doubtful = new Set<string>()
    const storedLine = (number: number | undefined) => this.#stored.find((line) => line.number === number)
    const removed = this.#base.filter((line) => !this.#lines.some(({ number }) => number === line.number))
    const expected = this.#stored.filter((line) => !removed.some(({ number }) => number === line.number))
    // Neither an assignment nor a move restores a line that the session has removed.
    const gone = removed.filter(({ number }) => !storedLine(number))
    // A line that is removed and inserted again has moved, and keeps what a request has made of it meanwhile.
    const isChanged = ({ number, value }: Line) =>
      this.#stored.some((line) => line.number === number && textOf(line.value) !== textOf(value))
    // Like a request, a document that assigns the value which it has read may make no edit at all.
    const isMoved = ({ number, value }: Line) =>
      removed.some(
        (line) =>
          textOf(line.value) === textOf(value) && (isChanged(line) || this.#assigned.get(number) === line.number),
      )
    if (!this.#lines.some(isMoved)) expect(dropped).not.toContain('/cart')
    for (const [index, line] of this.#lines.entries()) {
      const isDropped = dropped.some((pointer) => `${pointer}/`.startsWith(`/cart/${index}/`))
      const base = this.#base.find(({ number }) => number === line.number)
      const stored = storedLine(line.number)
      if (base === line) expect(isDropped).toBe(false)
      else if (!base && isMoved(line)) doubtful.add(nameOf(line.value))
      else if (!base && !isDropped) expected.push(line)
      else if (!base)
        expect(gone.some(({ value }) => this.#assigned.size > 0 || textOf(value) === textOf(line.value))).toBe(true)
      else if (isDropped) expect(stored?.writes !== base.writes).toBe(true)
      else {
        const by = this.#history.hasCounters ? (stored?.value.quantity ?? 0) - base.value.quantity : 0
        const value = { ...line.value, quantity: line.value.quantity + by }
        expected.splice(stored ? expected.indexOf(stored) : expected.length, 1, { ...(stored ?? line), value })
      }
    }
    return { expected, doubtful }
  }
}

it('each edit of a document is stored or reported, and no other item changes', async () => {
  const sessions = await open()
  const property = fc.property(history, async (given) => {
    const cart = given.products?.map((number) => SHAPES[given.shape](number))
    const { address } = given
    const { id } = await sessions.create({ ...(cart && { cart }), ...(address !== undefined && { address }) })
    const shop = new Shop(sessions, id, given, cart ?? [])
    await shop.export()
    for (const next of given.steps)
      if (next.do === 'edit') shop.edit(next.edit)
      else if (next.do === 'write') await shop.write(next.edit, next.isDeclared)
      else if (next.do === 'clear address') await shop.clearAddress(next.to)
      else await shop.merge().then(() => shop.export())
    await shop.merge()
  })
  await fc.assert(property, { numRuns: runs(160), plugins: [fc.unbiased()] })
})
