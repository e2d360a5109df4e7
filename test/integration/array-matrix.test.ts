import { readFile } from 'node:fs/promises'
import { expect, it } from 'vitest'
import type { Draft } from '../support/list-world.js'
import { until } from '../support/until.js'
import { openRegions, steppedClock } from '../support/virtual-regions.js'

// Every pair of changes to an array, in two regions that are cut off. eu makes the first, and us the second, later.

const CHANGES: Record<string, (draft: Draft, side: string) => unknown> = {
  'insert an element': ({ cart }, side) => cart.push({ id: side }),
  'edit the element': ({ cart }, side) => Object.assign(cart[0], { note: side }),
  'move the element': ({ cart }, side) => cart.splice(side === 'eu' ? 3 : 2, 0, cart.shift()),
  'remove the element': ({ cart }) => cart.shift(),
  'replace the array': (draft, side) => Object.assign(draft, { cart: [{ id: `new in ${side}` }] }),
}
const NAMES = Object.keys(CHANGES)

/** The upper half of the table in docs/conflicts.md: each cell, and the carts that it allows. */
const CELLS: readonly (readonly (readonly [cell: string, ...carts: string[]])[])[] = [
  [
    ['both stay', 'a,b,c,d,eu,us', 'a,b,c,d,us,eu'],
    ['both stay', 'a us,b,c,d,eu'],
    ['both stay', 'b,c,a,d,eu'],
    ['both stay', 'b,c,d,eu'],
    ['the new array', 'new in us'],
  ],
  [
    ['the later wins each field', 'a us,b,c,d'],
    ['both stay', 'b,c,a eu,d'],
    ['removed', 'b,c,d'],
    ['the new array', 'new in us'],
  ],
  [
    ['the later wins', 'b,c,a,d'],
    ['removed', 'b,c,d'],
    ['the new array', 'new in us'],
  ],
  [
    ['removed', 'b,c,d'],
    ['the new array', 'new in us'],
  ],
  [['the later wins, whole', 'new in us']],
]

it('[MATRIX-1] concurrent changes of an array have the results in the table', async () => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { maxClockSkew: '1d', ports: { clock } })
  const { eu, us } = regions
  for (const [row, cells] of CELLS.entries())
    for (const [column, [, ...carts]] of cells.entries()) {
      const [first, second] = [NAMES[row]!, NAMES[row + column]!]
      const { id } = await eu.create({ cart: [...'abcd'].map((id) => ({ id })) })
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

it('[LATER-1] [LIST-6] of two creations under one id, the later wins each field, and declared arrays join', async () => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { maxClockSkew: '1d', ports: { clock } })
  const { eu, us } = regions
  const [plain, declared, adopted] = [{ id: 'plain' }, { id: 'declared', merge: ['/cart'] }, { id: 'adopted' }]
  await until(() => [eu, us].every((region) => region.status().format?.current === 5), 'format 5')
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

it('[MATRIX-2] docs/conflicts.md has that table', async () => {
  const page = await readFile(new URL('../../docs/conflicts.md', import.meta.url), 'utf8')
  const cellOf = (x: number, y: number) => CELLS[Math.min(x, y)]![Math.abs(x - y)]![0]
  expect(page).toContain(`| | ${NAMES.join(' | ')} |`)
  for (const [x, name] of NAMES.entries())
    expect(page).toContain(`| **${name}** | ${NAMES.map((_, y) => cellOf(x, y)).join(' | ')} |`)
})
