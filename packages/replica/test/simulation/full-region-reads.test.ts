/** A region whose disk is full, while its link is up. */
import { expect, it } from 'vitest'
import { withRegions } from '#support/simulation/virtual-regions.js'

it('a full region fails the reads of sessions whose newer state it cannot store, and no others', () =>
  withRegions(['eu', 'us'], { seed: 1 }, async (regions, { time, disks }) => {
    const { eu, us } = regions
    const unchanged = await us.create({ step: 1 }, { write: 'all' })
    const changed = await us.create({ step: 1 }, { write: 'all' })
    disks.get('eu')!.fullParts.add('journal')
    const created = await us.create({ step: 1 })
    const { written } = await us.update(changed.id, { step: 2 })
    await time.sleep(500)
    for (const { id } of [created, changed]) await expect(eu.get(id)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await expect(eu.get(changed.id, { after: written! })).rejects.toThrow()
    expect((await eu.get(unchanged.id))?.data).toEqual({ step: 1 })
    disks.get('eu')!.fullParts.clear()
    await regions.settled()
    await time.sleep(2_000)
    expect((await eu.get(changed.id))?.data).toEqual({ step: 2 })
  }))
