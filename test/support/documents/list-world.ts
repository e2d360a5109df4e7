/** Regions that edit the arrays of one session, with core's decisions only: no store, clock or link. */
import type { Conflict, Data, Decision, Item, LiveRecord, View } from '@sojourn/core/internal'
import {
  applyItem,
  applyRecord,
  CompactRecord,
  changeSession,
  compactRecordOf,
  createDocument,
  createSession,
  decodeItem,
  decodeRecord,
  deriveView,
  diff,
  encodeItem,
  encodeRecord,
  materialize,
  orderAfterWrite,
  orderOf,
  orderOfValue,
  pointerSet,
  runDraft,
  setInView,
  sliceEncodedParts,
  viewAfterConversion,
} from '@sojourn/core/internal'
import type { Seeded } from '../seeded.js'

// biome-ignore lint/suspicious/noExplicitAny: drafts are written as apps write them.
export type Draft = any
export type Change = (draft: Draft) => unknown

export interface Declared {
  readonly merge?: readonly string[]
  readonly atomic?: readonly string[]
  readonly counters?: readonly string[]
}

const KEY = '5e'.repeat(16)
const DAY = 86_400_000
export const START = 1_800_000_000_000

export class ListRegion {
  readonly actor: string
  now = START
  record: LiveRecord
  bytes: Uint8Array
  view: View
  /** Everything that this region has applied as a delta or written, in order. */
  readonly items: Item[] = []
  readonly conflicts: Conflict[] = []

  constructor(actor: string, record: LiveRecord) {
    this.actor = actor
    this.bytes = encodeRecord(record)
    this.record = compactRecordOf(record, this.bytes) as LiveRecord
    this.view = materialize(this.record.document, orderOf(this.record))
  }

  get data(): Draft {
    return this.view.data
  }

  /** Returns the data that the caller meant to store. @param base an earlier read */
  write(change: Change, { merge, atomic, counters }: Declared = {}, base: Data = this.data): Draft {
    const { next, isAssigned } = runDraft(base, (draft) => void change(draft))
    const declared = { merge: pointerSet(merge), atomic: pointerSet(atomic), counters: pointerSet(counters) }
    const decided = changeSession(this.record, this.now, {
      key: KEY,
      edit: () => diff(base, next, { maxDepth: 32, isAssigned, ...declared }),
      reorder: (order, data) => orderAfterWrite(order, data, base, next),
      view: () => this.data,
      touch: false,
      renewal: {},
      writer: { author: this.actor, actorFor: () => this.actor },
    })
    if ('refusal' in decided) throw decided.refusal
    this.#commit(decided)
    return next
  }

  /** Applies the deltas of another region, and its record if they build on something else. */
  take(other: ListRegion): void {
    for (const item of other.items) {
      const decision = applyItem(this.record, decodeItem(encodeItem(item)), { now: this.now })
      if (decision.isMissing) break
      this.#commit(decision)
    }
    this.join(other)
  }

  join(other: ListRegion): void {
    const theirs = decodeRecord(other.bytes)
    this.#commit(applyRecord(this.record, theirs, { now: this.now }))
  }

  /** As the store does: the record is encoded, and its view derived from the previous one. */
  #commit({ next, item, sets, conflicts = [] }: Decision): void {
    this.conflicts.push(...conflicts)
    if (next?.kind !== 'live') return
    if (item) this.items.push(item)
    this.bytes = encodeRecord(next, next instanceof CompactRecord ? next.bytes : undefined)
    const order = orderOf(next)
    const { document: bytes } = sliceEncodedParts(this.bytes)
    const isSameOrder = order.text === this.view.order.text
    const view = sets
      ? setInView(this.view, sets, order)
      : (isSameOrder && viewAfterConversion(this.view, this.record.document, next.document, bytes)) ||
        deriveView(this.view, this.record.document, next.document, order)
    this.record = compactRecordOf(next, this.bytes) as LiveRecord
    this.view = view ?? materialize(this.record.document, order)
  }
}

/** Three regions that hold the same new session. */
export const listRegions = (data: object): readonly [ListRegion, ListRegion, ListRegion] => {
  const author = '0d'.repeat(16)
  const document = createDocument(data, author, { maxDepth: 32 })
  const { next } = createSession(undefined, START, {
    document,
    order: orderOfValue(data),
    idleTimeoutMs: DAY,
    lifetimeMs: DAY,
    author,
  }) as Decision
  const region = (byte: string) => new ListRegion(byte.repeat(16), next as LiveRecord)
  return [region('0a'), region('0b'), region('0c')]
}

/** Gives every region all changes. */
export const meet = (regions: readonly ListRegion[]): void => {
  for (let round = 0; round < 2; round++) for (const to of regions) for (const from of regions) to.take(from)
}

export interface Line {
  readonly id: string
  [field: string]: unknown
}

/** A plain model of a cart: the lines that were inserted and not removed, with every field that was set in them. */
export class CartModel {
  readonly #random: Seeded
  readonly #lines = new Map<string, Line>()
  readonly #removed = new Set<string>()
  #count = 0
  /** The ids of the lines that each write has inserted. */
  readonly runs: string[][] = []

  constructor(random: Seeded) {
    this.#random = random
  }

  /** By id. */
  get lines(): Line[] {
    return byId([...this.#lines.values()].filter(({ id }) => !this.#removed.has(id)))
  }

  newLines(count: number): Line[] {
    const lines = Array.from({ length: count }, () => ({ id: `line ${this.#count++}` }))
    for (const line of lines) this.#lines.set(line.id, { ...line })
    this.runs.push(lines.map(({ id }) => id))
    return lines
  }

  /** Changes the draft's cart as apps do, and notes it. @param mayMove false to keep the order of the lines */
  change(draft: { cart: Line[] }, mayMove = true): void {
    const { below } = this.#random
    const { cart } = draft
    const at = below(cart.length)
    const line = cart[at]
    const added = () => this.newLines(1 + below(3))
    const remove = (gone: Line | undefined) => gone && this.#removed.add(gone.id)
    const field = () => {
      const set = { [`field ${this.#count++}`]: below(100) }
      Object.assign(this.#lines.get(line!.id)!, set)
      return set
    }
    const assign = (make: () => Line[]) => Object.assign(draft, { cart: make() })
    const changes = [
      () => cart.push(...added()),
      () => cart.unshift(...added()),
      () => cart.splice(at, 0, ...added()),
      () => cart.splice(at, below(3), ...added()).map(remove),
      () => remove(cart.pop()),
      () => remove(cart.shift()),
      () => line && Object.assign(line, field()),
      () => assign(() => [...cart, ...added()]),
      () => assign(() => cart.filter((other) => other !== line || !remove(line))),
      () => assign(() => cart.map((other) => (other === line ? { ...line } : other))),
      () => cart.reverse(),
      () => cart.sort(() => below(3) - 1),
    ]
    changes[below(changes.length - (mayMove ? 0 : 2))]!()
  }
}

export const byId = (lines: readonly Line[]): Line[] => lines.toSorted((a, b) => a.id.localeCompare(b.id))

/** Changes anything anywhere in the data, with small values, so that writers collide. */
export const changeAnything = (random: Seeded, draft: Draft): void => {
  const { below } = random
  const key = () => ['a', 'b', ''][below(3)]!
  const value = (depth: number): unknown => {
    const kind = below(depth > 2 ? 3 : 8)
    if (kind < 3) return [below(3), `text ${below(3)}`, [null, true, 0.5, new Date(below(2))][below(4)]][kind]
    if (kind < 6) return Array.from({ length: below(4) }, () => value(depth + 1))
    return kind === 6 ? { [key()]: value(depth + 1) } : { id: below(3), [key()]: value(depth + 1) }
  }
  const places: Draft[] = [draft]
  for (const place of places)
    places.push(...Object.values(place).filter((one) => one && typeof one === 'object' && !(one instanceof Date)))
  const arrays = places.filter(Array.isArray)
  const place = arrays.length > 0 && below(3) > 0 ? arrays[below(arrays.length)]! : places[below(places.length)]
  if (!Array.isArray(place)) {
    if (below(4) === 0) delete place[key()]
    else place[key()] = value(place === draft ? 0 : 1)
  } else if (below(5) === 0) place.reverse()
  else place.splice(below(place.length + 1), below(2), ...Array.from({ length: below(3) }, () => value(1)))
}
