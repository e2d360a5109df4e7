/** A limit is raised region by region. Size limits apply to a region's own writes, and it stores whatever fits a frame. */
import { describe, expect, it } from 'vitest'
import { type Machines, type Regions, withRegions } from '#support/simulation/virtual-regions.js'

const LOW = { maxKeyBytes: 100, maxSessionBytes: 4_096, maxRecordBytes: 8_192 }
const HIGH = { maxKeyBytes: 400, maxSessionBytes: 40_000, maxRecordBytes: 80_000 }

const text = (length: number) =>
  Array.from({ length }, (_, index) => index)
    .join('')
    .slice(0, length)

const all = { write: 'all' } as const

type Name = 'eu' | 'us'

/** Runs a test in which eu has raised its limits, and us has not. */
const withMixed = (test: (regions: Regions<Name>, machines: Machines<Name>) => Promise<void>) =>
  withRegions(['eu', 'us'], { seed: 1, limits: LOW, each: { eu: { limits: HIGH } } }, async (regions, machines) => {
    await test(regions, machines)
    await regions.settled()
    expect(regions.faults.filter(({ code }) => code !== 'OPTIONS_DIFFER')).toEqual([])
  })

describe.each([
  ['a key at the higher limit', { visited: { [text(HIGH.maxKeyBytes)]: true } }, 'INVALID_DATA'],
  ['a key just above the lower limit', { [text(LOW.maxKeyBytes + 1)]: true }, 'INVALID_DATA'],
  ['a large value', { draft: text(20_000) }, 'SESSION_TOO_LARGE'],
  ['a large array', { cart: Array.from({ length: 100 }, (_, n) => ({ n, note: text(200) })) }, 'SESSION_TOO_LARGE'],
])('[DATA-3] a region with lower limits, and %s', (_, large, code) => {
  const data = { ...large, user: 'ada', role: 'admin' }

  it('refuses it in its own writes', () =>
    withMixed(async ({ us }) => {
      await expect(us.create(large)).rejects.toMatchObject({ code })
      const { id } = await us.create({})
      await expect(us.update(id, large)).rejects.toMatchObject({ code })
    }))

  it.each(['create', 'update'])("[QUO-5] has stored a peer's %s when it counts toward the quorum", (call) =>
    withMixed(async (regions) => {
      const { id } = await regions.eu.create(call === 'create' ? data : {}, all)
      if (call === 'update') await regions.eu.update(id, data, all)
      await regions.cutAll()
      expect((await regions.us.get(id))?.data).toEqual(data)
      await regions.reopen('us')
      expect((await regions.us.get(id))?.data).toEqual(data)
      regions.healAll()
    }),
  )

  it('gets it after a partition', () =>
    withMixed(async (regions) => {
      await regions.cutAll()
      const { id } = await regions.eu.create(data)
      regions.healAll()
      expect((await regions.us.get(id, { read: 'all' }))?.data).toEqual(data)
    }))

  it('can renew, shrink and end the session', () =>
    withMixed(async ({ eu, us }) => {
      const { id } = await eu.create(data, all)
      await us.touch(id, { idleTimeout: '2h', ...all })
      // This deletion frees fewer bytes than the id of its writer adds.
      await us.update(id, (draft) => void delete draft.role, all)
      await us.replace(id, large, { base: (await us.get(id))!.data, ...all })
      expect((await eu.get(id))?.data).toEqual(large)
      await us.replace(id, { small: true }, all)
      expect((await eu.get(id))?.data).toEqual({ small: true })

      const other = await eu.create(data, all)
      await us.end(other.id, all)
      expect(await eu.get(other.id)).toBeUndefined()
    }))
})

describe('[DATA-3] a region with lower limits', () => {
  it('edits the other fields of a session with a long key, but adds no such key', () =>
    withMixed(async ({ eu, us }) => {
      const longKey = text(LOW.maxKeyBytes + 1)
      const { id } = await eu.create({ [longKey]: true }, all)
      await us.update(id, (draft) => void Object.assign(draft, { theme: 'dark' }), all)
      expect((await eu.get(id))?.data).toEqual({ [longKey]: true, theme: 'dark' })
      const adding = us.update(id, (draft) => void Object.assign(draft, { [`${longKey}!`]: true }))
      await expect(adding).rejects.toMatchObject({ code: 'INVALID_DATA' })
    }))

  it('does not grow a session that is too large', () =>
    withMixed(async ({ eu, us }) => {
      const { id } = await eu.create({ draft: text(20_000) }, all)
      await expect(us.update(id, { more: true })).rejects.toMatchObject({ code: 'SESSION_TOO_LARGE' })
    }))
})

describe('[DATA-3] concurrent writes of the largest size', () => {
  const NAMES = ['eu', 'us', 'ap'] as const
  const limits = { maxSessionBytes: 20_000, maxRecordBytes: 40_000 }
  const VALUE = text(19_000)

  type MergeTest = (regions: Regions<Name | 'ap'>, id: string, machines: Machines<Name | 'ap'>) => Promise<void>

  const withMerge = (maxFrameBytes: number, test: MergeTest) => {
    const options = { seed: 1, limits: { ...limits, maxFrameBytes, targetFrameBytes: 1_000 } }
    return withRegions(NAMES, { ...options, links: { digestInterval: '1s' } }, async (regions, machines) => {
      const { id } = await regions.eu.create({}, all)
      await regions.cutAll()
      for (const name of NAMES) {
        await regions[name].update(id, { [name]: VALUE })
        await regions[name].touch(id, { idleTimeout: '2h' })
      }
      regions.healAll()
      await machines.time.sleep(10_000)
      await test(regions, id, machines)
    })
  }

  it('merge beyond maxRecordBytes, also in a region that copies the session whole', () =>
    withMerge(60_000, async (regions, id, { disks }) => {
      await regions.shut('ap')
      disks.get('ap')!.wipe()
      await regions.reopen('ap')
      await regions.settled()
      expect((await regions.ap.get(id))?.data).toEqual({ eu: VALUE, us: VALUE, ap: VALUE })
      expect(regions.faults).toEqual([])
    }))

  it('[QUO-5] merge beyond a frame, and so do later writes', () =>
    withMerge(57_000, async (regions, id) => {
      await regions.eu.update(id, (draft) => void Object.assign(draft, { eu: text(18_900) }), all)
      for (const region of regions.all)
        expect((await region.get(id, { read: 'all' }))?.data).toEqual({ eu: text(18_900), us: VALUE, ap: VALUE })
      expect(regions.faults).toEqual([])
    }))
})

it('[DATA-3] a region with smaller frames stores a session that outgrows them by small writes, up to the limit of merges', () => {
  const SMALL = { maxSessionBytes: 50_000, maxRecordBytes: 100_000, maxFrameBytes: 600_000 }
  const LARGE = { maxSessionBytes: 10_000_000, maxRecordBytes: 20_000_000, maxFrameBytes: 21_000_000 }
  const VALUE = 'x'.repeat(500_000)
  /** So many values fit into the limit of merges, which is two frames of the default size. */
  const FITTING_COUNT = 16

  const each = { eu: { limits: LARGE }, us: { limits: SMALL } }
  return withRegions(['eu', 'us'], { seed: 1, each }, async (regions) => {
    const { eu, us } = regions
    const { id } = await eu.create({}, all)
    const { failures } = us.status().links.eu!
    for (let n = 0; n < FITTING_COUNT; n++) await eu.update(id, { [n]: VALUE }, all)
    expect(us.status().totals.refusedItems).toBe(0)

    const sequence = eu.status().head
    await eu.update(id, { more: VALUE })
    await eu.create({}, all)
    expect(us.status().totals.refusedItems).toBe(1)
    expect(Object.keys((await us.get(id))!.data)).toHaveLength(FITTING_COUNT)
    expect(us.status().links.eu!.failures).toEqual(failures)

    // An end is stored even if it shares a segment with the skipped write.
    await regions.cutAll()
    await eu.end(id)
    const { store } = eu.runtime
    const items = Array.from(store.tail.after(sequence), ({ item }) => item)
    const origin = { feed: store.actor, sequence: store.committed }
    await us.runtime.intake.applyItems({ region: 'eu', items, origin, arrival: 'feed' })
    expect(await us.get(id)).toBeUndefined()
  })
})
