/** The results of concurrent array edits in two regions, as the manual lists them. */
import { expect, it } from 'vitest'
import type { Draft } from '#support/documents/list-world.js'
import { openRegions, steppedClock } from '#support/simulation/virtual-regions.js'

// Every pair of array edits, made in two partitioned regions. eu makes the first edit, and us later makes the second.

const CHANGES: Record<string, (draft: Draft, side: string) => unknown> = {
  add: ({ cart }, side) => cart.push({ id: side }),
  change: ({ cart }, side) => Object.assign(cart[0], { [`note of ${side}`]: side }),
  remove: ({ cart }) => cart.shift(),
  whole: (draft, side) => Object.assign(draft, { cart: [{ id: `new in ${side}` }] }),
}
const NAMES = Object.keys(CHANGES)

/** For each change and those after it, the possible carts. */
const CARTS: readonly (readonly (readonly string[])[])[] = [
  [['a,b,eu,us', 'a,b,us,eu'], ['a us,b,eu'], ['b,eu'], ['new in us']],
  [['a us,b'], ['b'], ['new in us']],
  [['b'], ['new in us']],
  [['new in us']],
]

it('concurrent changes of an array have the results that the manual describes', async () => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { maxClockSkew: '1d', ports: { clock } })
  const { eu, us } = regions
  for (const [row, cells] of CARTS.entries())
    for (const [column, carts] of cells.entries()) {
      const [first, second] = [NAMES[row]!, NAMES[row + column]!]
      const { id } = await eu.create({ cart: [...'ab'].map((id) => ({ id })) })
      await regions.settled()
      await regions.cutAll()
      await eu.update(id, (draft) => void CHANGES[first]!(draft, 'eu'))
      clock.advance(1_000)
      await us.update(id, (draft) => void CHANGES[second]!(draft, 'us'))
      regions.healAll()
      await regions.settled()
      const { data } = (await eu.get(id))!
      expect((await us.get(id))!.data).toEqual(data)
      expect(carts, `${first} × ${second}`).toContain(
        data.cart.map((one: object) => Object.values(one).join(' ')).join(),
      )
    }
  expect(regions.faults).toEqual([])
})

it('[LATER-1] when two regions create the same session, the later one wins each field, and arrays in `merge` are merged', async () => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { maxClockSkew: '1d', ports: { clock } })
  const { eu, us } = regions
  const [plain, declared, adopted] = [{ id: 'plain' }, { id: 'declared', merge: ['/cart'] }, { id: 'adopted' }]
  await regions.cutAll()
  for (const options of [plain, declared, adopted]) {
    await eu.create({ cart: ['eu'] }, options)
    await eu.update(options.id, { at: 'eu' })
  }
  clock.advance(1_000)
  for (const options of [plain, declared, { ...adopted, loggedInAt: 0 }])
    await us.create({ cart: ['us'], at: 'us' }, options)
  regions.healAll()
  await regions.settled()
  for (const region of [eu, us]) {
    expect((await region.get(plain.id))!.data).toEqual({ cart: ['us'], at: 'us' })
    expect((await region.get(declared.id))!.data.cart.toSorted()).toEqual(['eu', 'us'])
    expect((await region.get(adopted.id))!.data).toEqual({ cart: ['eu'], at: 'eu' })
  }
})
