/** Which of several writes wins, with clocks that differ or agree to the millisecond, and what each write sends. */
import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import {
  applyItem,
  changeSession,
  createDocument,
  createSession,
  type Data,
  type Decision,
  decodeRecord,
  diff,
  encodeRecord,
  type Item,
  incrementEdits,
  type LiveRecord,
  materialize,
  mutate,
  orderAfterWrite,
  orderOfValue,
  pointerSet,
  recordVersion,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { actorIds, dataOf, MAX_DEPTH, withField, withoutField } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { joinFolds } from '../../src/crdt/document/fold.js'
import { decodeCompactRecord, orderOf } from '../../src/crdt/record/codec.js'

const KEY = '5e'.repeat(16)
const OPTIONS = { maxDepth: MAX_DEPTH }
const TIMEOUT_MS = 1_000

const created = (data: Data): LiveRecord => {
  const author = '01'.padEnd(32, '0')
  const request = { document: createDocument(data, author, OPTIONS), order: orderOfValue(data), author }
  return (
    createSession(undefined, 0, { ...request, idleTimeoutMs: TIMEOUT_MS, lifetimeMs: 9 * TIMEOUT_MS }) as Decision
  ).next as LiveRecord
}

const shownIn = (record: LiveRecord): Data => materialize(record.document, orderOf(record)).data

interface WriteOptions {
  readonly author: string
  readonly now: number
  readonly touch?: boolean
  readonly atomic?: string[]
}

const write = (record: LiveRecord, next: Data, { author, now, touch = false, atomic }: WriteOptions) =>
  changeSession(record, now, {
    key: KEY,
    view: () => shownIn(record),
    edit: (data) => diff(data, next, { ...OPTIONS, merge: pointerSet(['/cart']), atomic: pointerSet(atomic) }),
    reorder: (order, data) => orderAfterWrite(order, data, data, next),
    touch,
    renewal: { granularityMs: 0 },
    writer: { author, actorFor: () => author },
  }) as Decision

const whole = (record: LiveRecord): Item => ({ type: 'record', key: KEY, record: encodeRecord(record) })

const receive = (record: LiveRecord, item: Item) => (applyItem(record, item, { now: 0 }).next ?? record) as LiveRecord

const FIELDS = [['theme'], ['language'], ['address', 'city']]

interface ModelWrite {
  readonly fields: readonly string[][]
  readonly value: string
  readonly time: number
  readonly author: string
  readonly seen: ReadonlySet<ModelWrite>
  readonly item: Item
}

/** The writes of a field that no other has overwritten, with the winner last. */
const contendersFor = (field: string[], known: ReadonlySet<ModelWrite>): ModelWrite[] =>
  [...known]
    .filter(({ fields }) => fields.includes(field))
    .filter((one, _, all) => !all.some(({ seen }) => seen.has(one)))
    .sort((a, b) => a.time - b.time || (a.author < b.author ? -1 : 1))

test('[LATER-1] the later of concurrent writes wins all their common fields, and a slow clock never loses against what it has seen', async () => {
  const step = fc.record({
    action: fc.constantFrom('write', 'write', 'receive deltas', 'receive the record'),
    at: fc.nat(2),
    from: fc.nat(2),
    fields: fc.subarray(FIELDS, { minLength: 1 }),
    clockError: fc.nat(3),
  })
  await fc.assert(
    fc.property(actorIds, fc.array(step, { maxLength: 20, size: 'max' }), (authors, steps) => {
      const initial: Data = { address: {} }
      const replicas = authors.map((author) => ({ author, record: created(initial), known: new Set<ModelWrite>() }))
      for (const [index, { action, at, from, fields, clockError }] of steps.entries()) {
        const replica = replicas[at]!
        const { author, record, known } = replica
        if (action === 'write') {
          const now = 1 + Math.floor(index / 4) + clockError
          const value = `step ${index}`
          const data = fields.reduce((each, field) => withField(each, field, value), dataOf(record.document))
          const { next, item } = write(record, data, { author, now })
          const time = Math.max(now, ...[...known].map((each) => each.time))
          known.add({ fields, value, time, author, seen: new Set(known), item: item! })
          replica.record = next as LiveRecord
        } else {
          const sender = replicas[from]!
          const items = action === 'receive deltas' ? [...sender.known].map(({ item }) => item) : [whole(sender.record)]
          replica.record = items.reduce(receive, record)
          for (const each of sender.known) known.add(each)
        }
        const expected = FIELDS.reduce((data, field) => {
          const winner = contendersFor(field, known).at(-1)
          return winner ? withField(data, field, winner.value) : data
        }, initial)
        assert.deepEqual(dataOf(replica.record.document), expected)
      }
    }),
    { numRuns: runs(400) },
  )
})

test('[DOC-6] [DOC-9] objects that two regions create merge unless they disagree or are atomic, and otherwise the later one wins', async () => {
  // These values are easily confused.
  const ids: Data[string][] = [
    0,
    -0,
    1,
    '1',
    null,
    'null',
    true,
    new Date(0),
    new Date(1),
    Uint8Array.of(1),
    Uint8Array.of(),
    {},
  ]
  await fc.assert(
    fc.property(actorIds, fc.constantFrom(...ids), fc.constantFrom([], [], ['/user'], ['']), (authors, id, atomic) => {
      const assign = (user: Data, now: number) =>
        write(created({}), { user }, { author: authors[now]!, now, atomic: [...atomic] })
      const earlier = assign({ id, name: 'Ada' }, 1)
      for (const other of ids) {
        const later = assign({ id: other, role: 'admin' }, 2)
        const merges = atomic.length === 0 && isDeepStrictEqual(id, other)
        const user = { id: other, role: 'admin', ...(merges && { name: 'Ada' }) }
        assert.deepEqual(dataOf(receive(earlier.next as LiveRecord, later.item!).document), { user })
        assert.deepEqual(dataOf(receive(later.next as LiveRecord, earlier.item!).document), { user })
      }
    }),
    { numRuns: runs(120) },
  )
})

test("[CONV-2] a write stores exactly its data, order of keys and renewal, and its delta gives a peer the writer's record", async () => {
  const edit = fc.oneof(
    fc.tuple(fc.constantFrom(...FIELDS), fc.constantFrom('a', 'b', undefined)),
    fc.tuple(fc.constant(['cart']), fc.option(fc.subarray(['tea', 'cup', 'pot']), { freq: 3, nil: undefined })),
  )
  const step = fc.record({
    edits: fc.array(edit, { maxLength: 3 }),
    isReversed: fc.boolean(),
    touch: fc.boolean(),
    isDecoded: fc.boolean(),
  })
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      let data: Data = { theme: 'a', cart: ['tea'], address: {} }
      let record = created(data)
      for (const [index, { edits, isReversed, touch, isDecoded }] of steps.entries()) {
        const previous = data
        for (const [field, value] of edits) data = value ? withField(data, field, value) : withoutField(data, field)
        if (isReversed) data = Object.fromEntries(Object.entries(data).reverse())
        const before = (isDecoded ? decodeRecord : decodeCompactRecord)(encodeRecord(record)) as LiveRecord
        const now = index + 1
        const { next, item, event, onlyDeletes = false } = write(before, data, { author: '0a'.repeat(16), now, touch })
        record = (next ?? before) as LiveRecord

        assert.equal(JSON.stringify(shownIn(record)), JSON.stringify(data))
        assert.equal(record.idle.deadline, touch ? now + TIMEOUT_MS : before.idle.deadline)
        if (touch && edits.length === 0 && !isReversed) assert.equal(item?.type, 'lease')
        assert.equal(recordVersion(receive(before, item ?? whole(record))), recordVersion(record))

        const isChanged = JSON.stringify(data) !== JSON.stringify(previous)
        const kinds = new Set(diff(previous, data, OPTIONS).map(({ kind }) => kind))
        assert.equal(next !== undefined, isChanged || touch)
        assert.deepEqual(event, isChanged ? { name: 'updated' } : undefined)
        assert.equal(onlyDeletes, kinds.size === 1 && kinds.has('delete'))
      }
    }),
    { numRuns: runs(400) },
  )
})

test('[DOC-3] an increment after concurrent assignments is added to the winner, with or without times', async () => {
  await fc.assert(
    fc.property(
      actorIds,
      fc.boolean(),
      fc.iterator(fc.nat(2), { minLength: Number.POSITIVE_INFINITY }),
      (authors, hasTimes, numbers) => {
        const assignments = authors.map((author, index) => {
          // Further fields give the counter a higher operation number.
          const fields = ['a', 'b'].slice(numbers.next().value!)
          const data = { ...Object.fromEntries(fields.map((field) => [field, 0])), views: 10 * index }
          const now = 1 + numbers.next().value!
          // Stores of the formats 3 and 4 have changes without a time.
          const options = hasTimes ? { timeAfter: () => now } : {}
          const { fold } = mutate(created({}).document, author, diff({}, data, OPTIONS), options)!
          return { fold, views: data.views, rank: `${hasTimes ? now : fields.length} ${author}` }
        })
        const document = assignments.map(({ fold }) => fold).reduce((a, b) => joinFolds(a, b))
        const { fold } = mutate(document, authors[0]!, incrementEdits(dataOf(document), '/views', 1))!
        const other = mutate(document, authors[1]!, incrementEdits(dataOf(document), '/clicks', 1))!.fold
        for (const merged of [fold, joinFolds(fold, other), joinFolds(other, fold)])
          assert.equal(dataOf(merged).views, assignments.reduce((a, b) => (a.rank > b.rank ? a : b)).views + 1)
      },
    ),
    { numRuns: runs(200) },
  )
})
