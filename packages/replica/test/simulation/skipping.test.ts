/** A region that has skipped a write counts toward no quorum of that session, and still counts for the others. */
import { describe, expect, it } from 'vitest'
import { type Machines, type Regions, steppedClock, withRegions } from '#support/simulation/virtual-regions.js'

const TWO_DAYS_MS = 2 * 86_400_000
const all = { write: 'all' } as const
const expectUnmet = (call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code: 'QUORUM_UNMET' })

type Name = 'eu' | 'us' | 'ap'

interface Skipped extends Machines<Name> {
  /** A session that eu created while its clock was far ahead, and that the others have skipped. */
  readonly skippedId: string
}

const withSkipped = (test: (regions: Regions<Name>, skipped: Skipped) => Promise<void>) => {
  let errorMs = 0
  const clock = steppedClock()
  const each = { eu: { ports: { clock: { ...clock, now: () => clock.now() + errorMs } } } }
  const options = { seed: 1, ports: { clock }, each }
  return withRegions(['eu', 'us', 'ap'], options, async (regions, machines) => {
    await regions.cutAll()
    // A running region would not trust a jump of its clock.
    const restartWith = async (nextErrorMs: number) => {
      await regions.shut('eu')
      errorMs = nextErrorMs
      await regions.reopen('eu')
    }
    await restartWith(TWO_DAYS_MS)
    const skipped = await regions.eu.create({ role: 'admin' })
    await restartWith(0)
    regions.healAll()
    await regions.eu.create({}, { ...all, timeout: '30s' })
    expect(regions.us.status().totals.refusedItems).toBeGreaterThan(0)
    await test(regions, { ...machines, skippedId: skipped.id })
  })
}

describe('[QUO-3] [QUO-5] a region that has skipped a session', () => {
  it('does not count toward its writes, even if they change nothing', () =>
    withSkipped(async ({ eu }, { skippedId }) => {
      const demote = () =>
        eu.update(skippedId, (draft) => void Object.assign(draft, { role: 'guest' }), { ...all, touch: false })
      await expectUnmet(demote())
      await expectUnmet(demote())
    }))

  it('fails a quorum read of it', () =>
    withSkipped(({ us }, { skippedId }) => expectUnmet(us.get(skippedId, { read: 'all' }))))

  it('confirms its logout', () =>
    withSkipped(async ({ eu }, { skippedId }) => {
      expect(await eu.end(skippedId, all)).toBe(true)
    }))

  it('confirms the writes of other sessions through a relay', () =>
    withSkipped(async (regions, { time }) => {
      await regions.cut('eu', 'us')
      await time.sleep(3_000)
      const { id } = await regions.eu.create({ n: 1 }, all)
      expect((await regions.us.get(id))?.data).toEqual({ n: 1 })
    }))

  it('confirms a write once its full storage has room again', () =>
    withSkipped(async ({ eu, us }, { time, disks }) => {
      const { fullParts } = disks.get('us')!
      fullParts.add('journal')
      const waiting = eu.create({ n: 1 }, { ...all, timeout: '30s' })
      await time.sleep(500)
      fullParts.clear()
      expect((await us.get((await waiting).id))?.data).toEqual({ n: 1 })
    }))
})
