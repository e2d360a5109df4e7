/** Automerge can load a session of Sojourn as a document. */
import { clone, load, merge, save } from '@automerge/automerge'
import { exportDocument } from '@sojourn/automerge'
import { describe, expect, it } from 'vitest'
import { openRegions } from '#support/regions/region.js'

describe('exportDocument', () => {
  it("exportDocument returns the session's data as a loadable document, with the same bytes in every region", async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const { id } = await eu.create({ user: 'ada', n: 1, cart: { items: ['x', { y: 1 }] }, at: new Date(5) })
    await regions.settled()
    await Promise.all([eu.update(id, { eu: true }), us.increment(id, '/n', 4)])
    await us.update(id, (draft) => void draft.cart.items.push('z'))
    await regions.settled()
    const [here, there] = await Promise.all([exportDocument(eu, id), exportDocument(us, id)])
    const bytes = save(here!)
    expect(Buffer.compare(bytes, save(there!))).toBe(0)
    const expected = { user: 'ada', n: 5, cart: { items: ['x', { y: 1 }, 'z'] }, at: new Date(5), eu: true }
    expect(load(bytes)).toEqual(expected)
    expect(await exportDocument(eu, 'unknown')).toBeUndefined()
  })

  it('Automerge merges the exports of one session with different data', async () => {
    await using regions = await openRegions(['eu'])
    const { id } = await regions.eu.create({})
    let merged = clone((await exportDocument(regions.eu, id))!)
    for (const data of [{ user: 'ada' }, { at: new Date(5) }, { at: new Date(5).toJSON() }, { theme: 'dark' }]) {
      await regions.eu.replace<object>(id, data)
      merged = merge(merged, (await exportDocument(regions.eu, id))!)
    }
    expect(merged).toMatchObject({ user: 'ada', theme: 'dark' })
  })

  it('exportDocument preserves every number, in fields, nested objects and arrays', async () => {
    await using regions = await openRegions(['eu'])
    const sizes = [0.1, 42, 2 ** 31, 2 ** 53 - 2, 2 ** 53 - 1, 2 ** 53, 2 ** 63, 1e19, 1e21, Number.MAX_VALUE]
    for (const n of sizes.flatMap((size) => [size, -size])) {
      const { id, data } = await regions.eu.create({ n, list: [n, [n], { n }], map: { n } })
      expect(load(save((await exportDocument(regions.eu, id))!))).toEqual(data)
    }
  })
})
