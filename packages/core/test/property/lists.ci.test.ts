/** Arrays and fields under random concurrent edits in three regions. */
import * as A from '@automerge/automerge'
import type { Registers } from '@sojourn/core/internal'
import { decodeRecord, encodeRecord, isMap, materialize } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  byId,
  CartModel,
  type Change,
  changeAnything,
  type Declared,
  type Draft,
  type Line,
  type ListRegion,
  listRegions,
  meet,
  START,
} from '#support/documents/list-world.js'
import { comparable } from '#support/documents/records.js'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'
import { isList } from '../../src/crdt/document/live.js'

const forSeeds = (count: number, check: (random: Seeded) => void) =>
  fc.assert(
    fc.property(fc.noShrink(fc.noBias(fc.integer())), (seed) => check(seeded(seed))),
    { numRuns: runs(count) },
  )

/** Writes in random regions, often on an earlier read, with deltas and records exchanged between them. */
const play = (
  { below }: Seeded,
  regions: readonly ListRegion[],
  steps: number,
  write: (region: ListRegion, base: Draft) => void,
): void => {
  const reads = regions.map(({ data }) => [data])
  for (let step = 0; step < steps; step++) {
    const at = below(3)
    const [region, other] = [regions[at]!, regions[below(3)]!]
    region.now += below(3)
    if (below(4) > 0) write(region, below(2) === 0 ? region.data : (reads[at]!.slice(-4)[below(4)] ?? region.data))
    else if (below(2) === 0) region.take(other)
    else region.join(other)
    reads[at]!.push(region.data)
  }
}

const expectAgreement = (regions: readonly ListRegion[]): void => {
  meet(regions)
  for (const { data, bytes, record } of regions) {
    expect(data).toEqual(regions[0]!.data)
    const stored = decodeRecord(bytes)
    expect(stored.kind === 'live' && materialize(stored.document).data).toEqual(data)
    expect(comparable(record.document).registers).toEqual(comparable(regions[0]!.record.document).registers)
    expect(Buffer.compare(encodeRecord(stored), bytes)).toBe(0)
  }
}

const ids = (lines: readonly Line[]): string[] => lines.map(({ id }) => id)

const MERGED = { merge: ['/cart'] }

describe('arrays in `merge`', () => {
  test('[LIST-1] an array in `merge` keeps each inserted element once, with its edits, until it is removed', () =>
    forSeeds(100, (random) => {
      const model = new CartModel(random)
      const regions = listRegions({ cart: model.newLines(random.below(5)) })
      play(random, regions, 24, (region, base) => {
        const isCurrent = base === region.data
        const meant = region.write((draft) => model.change(draft), MERGED, base)
        if (isCurrent) expect(region.data).toEqual(meant)
      })
      expectAgreement(regions)
      expect(byId(regions[0].data.cart)).toEqual(model.lines)
    }))

  test('[LIST-1] an array in `merge` keeps the elements of one write together, in the order that each writer saw', () =>
    forSeeds(200, (random) => {
      const model = new CartModel(random)
      const regions = listRegions({ cart: model.newLines(random.below(4)) })
      for (let count = random.below(3); count > 0; count--) regions[0].write((draft) => model.change(draft), MERGED)
      meet(regions)
      const earlier = model.runs.length
      const reads = regions.map(({ data }) => data)
      const meant = Array.from({ length: 5 }, () => random.below(3)).map((at) =>
        regions[at]!.write((draft) => model.change(draft, false), MERGED, reads[at]),
      )
      meet(regions)
      const order = ids(regions[0].data.cart)
      for (const run of model.runs.slice(earlier)) expect(order.join()).toContain(run.join())
      for (const seen of meant.map(({ cart }) => ids(cart)))
        expect(order.filter((id) => seen.includes(id))).toEqual(seen.filter((id) => order.includes(id)))
    }))
})

describe.each([
  ['with', MERGED],
  ['without', {}],
])('arrays of few values', (word, declared) => {
  test(`[CONV-2] ${word} \`merge\`, equal items are stored as they were written, and all regions agree on them`, () =>
    forSeeds(100, (random) => {
      const { below } = random
      const values = below(2) === 0 ? ['tea', 'pot'] : [{ sku: 'tea' }, { sku: 'pot' }]
      const items = () => Array.from({ length: 1 + below(3) }, () => structuredClone(values[below(2)]))
      const changes: Change[] = [
        ({ cart }) => cart.push(...items()),
        ({ cart }) => cart.unshift(...items()),
        ({ cart }) => cart.splice(below(cart.length), 1),
      ]
      const regions = listRegions({ cart: items() })
      play(random, regions, 16, (region, base) => {
        const isCurrent = base === region.data
        const meant = region.write(changes[below(changes.length)]!, declared, base)
        if (isCurrent) expect(region.data).toEqual(meant)
      })
      expectAgreement(regions)
    }))

  test(`[LIST-1] ${word} \`merge\`, equal items that are added concurrently ${declared === MERGED ? 'all stay' : 'count once'}`, () =>
    forSeeds(50, ({ below }) => {
      const items = (length: number) => Array.from({ length }, () => ['tea', 'pot'][below(2)]!)
      const cart = items(below(4))
      const regions = listRegions({ cart })
      const reads = regions.map(({ data }) => data)
      const added = items(2 + below(3))
      for (const item of added) {
        const at = below(3)
        regions[at]!.write((draft) => draft.cart.push(item), declared, reads[at])
      }
      expectAgreement(regions)
      expect(regions[0].data.cart.toSorted()).toEqual(
        [...cart, ...(declared === MERGED ? added : new Set(added))].sort(),
      )
    }))
})

const DECLARATIONS: readonly Declared[] = [
  {},
  {},
  { merge: ['/a'] },
  { merge: [''] },
  { merge: ['/*/*/a'] },
  { atomic: ['/*/*', '/b'] },
  { counters: ['/*/*/id', '/*/*/a/*'] },
]

/** Any data, and any declarations. */
const playAnything = (random: Seeded, data: object): readonly ListRegion[] => {
  const { below } = random
  const regions = listRegions(data)
  play(random, regions, 40, (region, base) => {
    const isCurrent = base === region.data
    const declared = below(150) === 0 ? { atomic: [''] } : DECLARATIONS[below(DECLARATIONS.length)]
    const change = (draft: Draft) => {
      for (let count = 1 + below(2); count > 0; count--) changeAnything(random, draft)
    }
    const meant = region.write(change, declared, base)
    if (isCurrent) expect(region.data).toEqual(meant)
  })
  return regions
}

interface Backend {
  keys(object: string): string[]
  getAll(object: string, key: string): (readonly unknown[])[]
}

/** Automerge keeps the list of an array that was overwritten meanwhile, which is invisible here and dropped. */
const expectOperations = (registers: Registers, backend: Backend, object: string): void => {
  for (const key of new Set([...backend.keys(object), ...registers.keys()])) {
    const ours = (registers.get(key) ?? []).map((op) => ({ op, name: `${op.counter}@${op.actor}` }))
    const isOrphan = (type: unknown, name: string) =>
      type === 'map' && name.includes('@6c6973740000') && !ours.some(({ op }) => isList(op) && name.endsWith(op.actor))
    const theirs = backend.getAll(object, key).map((shown) => ({ shown, name: String(shown.at(-1)) }))
    const kept = theirs.filter(({ shown, name }) => ours.some((one) => one.name === name) || !isOrphan(shown[0], name))
    expect(kept.map(({ name }) => name).sort()).toEqual(ours.map(({ name }) => name).sort())
    for (const { op, name } of ours)
      if (isMap(op)) expectOperations(op.value.registers, backend, name)
      else if (typeof op.value === 'string') expect(kept.find((one) => one.name === name)!.shown[1]).toBe(op.value)
  }
}

describe('random session data with arrays', () => {
  test('random writes to arrays converge in all regions, and a write on current data stores exactly that data', () =>
    forSeeds(75, (random) => expectAgreement(playAnything(random, { a: [[1], { id: 1, a: [2, 3] }], b: [] }))))

  test('[DOC-1] Automerge builds, saves and loads the same operations and heads from random writes to arrays', () =>
    forSeeds(20, (random) => {
      const regions = playAnything(random, {})
      meet(regions)
      const changes = regions.flatMap(({ items }) => items.flatMap((item) => ('changes' in item ? item.changes : [])))
      // Changes that are the same in every region name no dependencies, so their order comes from the operations.
      const ordered = changes
        .map(({ bytes }) => bytes)
        .sort((a, b) => A.decodeChange(a).startOp - A.decodeChange(b).startOp)
      const [applied] = A.applyChanges(A.init(), ordered)
      const loaded = A.load(A.save(applied))
      const { heads, registers } = regions[0]!.record.document
      for (const doc of [applied, loaded]) {
        expect(A.getHeads(doc).sort()).toEqual(heads.map(({ hash }) => hash))
        expectOperations(registers, A.getBackend(doc) as unknown as Backend, '_root')
        A.free(doc)
      }
    }))
})

describe('concurrent writes to the same fields', () => {
  test('[LATER-1] the later of two concurrent writes wins every shared field, however many writes the other region has made', () =>
    forSeeds(100, ({ below }) => {
      const regions = listRegions({ a: 0, b: { c: 0 }, list: [{ id: 1, d: 0 }] })
      for (const [at, region] of regions.entries())
        for (let count = 1 + below(4); count > 0; count--) {
          region.now += below(2)
          const value = `${at} ${count}`
          const fields = (draft: Draft) => [() => [draft, 'a'], () => [draft.b, 'c'], () => [draft.list[0], 'd']]
          region.write(
            (draft) => {
              for (const field of fields(draft).sort(() => below(3) - 1))
                Reflect.set(...(field() as [object, string]), value)
            },
            { merge: ['/list'] },
          )
        }
      const latest = Math.max(...regions.map(({ now }) => now))
      const winners = regions.filter(({ now }) => now === latest).map(({ data }) => data)
      expectAgreement(regions)
      expect(winners).toContainEqual(regions[0].data)
    }))

  test('[LATER-1] a write wins over the values that its region already had, even if its clock is behind', () => {
    const [ahead, behind, third] = listRegions({ a: 0 })
    ahead.now = START + 2_000
    third.now = START + 1_000
    ahead.write((draft) => Object.assign(draft, { b: 1 }))
    third.write((draft) => Object.assign(draft, { a: 'third' }))
    behind.take(ahead)
    behind.write((draft) => Object.assign(draft, { a: 'behind' }))
    meet([ahead, behind, third])
    expect(third.data.a).toBe('behind')
  })
})
