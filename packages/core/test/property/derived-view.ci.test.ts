/** Views that are updated incrementally, compared with views that are built from scratch. */
import {
  type Data,
  deriveView,
  type FoldedDocument,
  isPlainObject,
  materialize,
  mutate,
  type View,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { mapWorlds } from '#support/documents/map-worlds.js'
import { createdFold, type World, worlds } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { tokensOf } from '../../src/crdt/document/token-lists.js'

/** Keeps the order of keys, because equal data must print the same in every region. */
const entriesOf = (data: Data): unknown =>
  Object.entries(data).map(([key, value]) => [key, isPlainObject(value) ? entriesOf(value as Data) : value])

const isFrozenThrough = (data: Data): boolean =>
  Object.isFrozen(data) && Object.values(data).every((value) => !isPlainObject(value) || isFrozenThrough(value as Data))

const expectSame = (derived: View, whole: View): void => {
  expect(entriesOf(derived.data)).toEqual(entriesOf(whole.data))
  // Edits of an object in the data belong to the map that it shows.
  expect(tokensOf(derived.data)).toEqual(tokensOf(whole.data))
  expect(isFrozenThrough(derived.data)).toBe(true)
}

/** Derives the data of each state from that of every other. */
const countDerived = async (arbitrary: fc.Arbitrary<World>, numRuns: number): Promise<number> => {
  let derived = 0
  await fc.assert(
    fc.property(arbitrary, ({ states }) => {
      for (const { fold: before } of states)
        for (const { fold: after } of states) {
          const view = deriveView(materialize(before), before, after)
          if (view === undefined) continue
          derived++
          expectSame(view, materialize(after))
        }
    }),
    { numRuns },
  )
  return derived
}

describe('incremental views', () => {
  test('[CONV-1] deriveView returns the same data as a full rebuild, for any two states of a document', async () => {
    expect(await countDerived(worlds(20), runs(400))).toBeGreaterThan(runs(1_000))
  })

  test('[CONV-1] deriveView returns the same data as a full rebuild, however nested objects were changed', async () => {
    expect(await countDerived(mapWorlds(5), runs(150))).toBeGreaterThan(runs(10_000))
  })

  test('[CONV-1] deriveView stays correct when each of many views is derived from the previous one', async () => {
    await fc.assert(
      fc.property(mapWorlds(10), ({ states }) => {
        let last: { readonly fold: FoldedDocument; readonly view: View } | undefined
        for (const { fold } of states) {
          const view = (last && deriveView(last.view, last.fold, fold)) ?? materialize(fold)
          expectSame(view, materialize(fold))
          last = { fold, view }
        }
      }),
      { numRuns: runs(200) },
    )
  })

  test('[CONV-1] deriveView shares unchanged objects with the previous view', () => {
    const data = { user: { name: 'ada' }, cart: { tea: { count: 1 }, milk: { count: 2 } } }
    const before = createdFold(data, '0a'.repeat(16))
    const view = materialize(before)
    const after = mutate(before, '0b'.repeat(16), [{ kind: 'set', path: '/cart/tea/count', value: 3 }])!.fold
    const next = deriveView(view, before, after)!.data as typeof data
    expect(next).toEqual({ user: { name: 'ada' }, cart: { tea: { count: 3 }, milk: { count: 2 } } })
    expect(next.user).toBe(view.data.user)
    expect(next.cart.milk).toBe((view.data as typeof data).cart.milk)
    expect(deriveView(view, before, before)!.data).toBe(view.data)
  })
})
