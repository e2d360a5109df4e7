/** A limit is raised region by region. A session that uses the new room must not keep other sessions from a peer. */
import type { SessionApi } from '@sojourn/core'
import { describe, expect, it } from 'vitest'
import type { Regions } from '#support/regions/regions.js'
import { openRegions, withRegions } from '#support/simulation/virtual-regions.js'

const LOW = { maxKeyBytes: 100, maxSessionBytes: 4_096, maxRecordBytes: 8_192 }
const HIGH = { maxKeyBytes: 400, maxSessionBytes: 40_000, maxRecordBytes: 80_000 }

const text = (length: number) =>
  Array.from({ length }, (_, index) => index)
    .join('')
    .slice(0, length)

const all = { write: 'all' } as const
const expectUnmet = (call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code: 'QUORUM_UNMET' })

const openMixed = async () => {
  const regions = await openRegions(['eu', 'us'], { limits: LOW, links: { digestInterval: '1s' } })
  await regions.shut('eu')
  await regions.reopen('eu', { limits: HIGH })
  return regions
}

describe.each([
  ['a key at the higher limit', { visited: { [text(HIGH.maxKeyBytes)]: true } }],
  ['a key just above the lower limit', { [text(LOW.maxKeyBytes + 1)]: true }],
  ['a large value', { draft: text(20_000) }],
])('[DATA-3] %s', (_, large) => {
  it.each(['create', 'update'])('in %s is skipped and reported, and arrives once the limit is raised', async (call) => {
    await using regions = await openMixed()
    const { id } = await regions.eu.create(call === 'create' ? large : {})
    await regions.eu.create({}, all)
    const failures = regions.us.status().links.eu!.failures
    await regions.eu.update(id, large)
    // The peer lacks the base of this change, and asks for the whole record.
    await regions.eu.update(id, { later: true })
    const login = await regions.eu.create({ user: 'ada' }, all)
    expect(await regions.us.get(login.id)).toBeDefined()
    await expect(regions.us.get(id, { read: 'all' })).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
    // Anti-entropy keeps finding the difference, and must not close the link either.
    await regions.until(() => regions.us.status().totals.refusedItems > 4, 'more reports')
    expect(regions.us.status().links.eu!.failures).toEqual(failures)
    expect(regions.faults.map(({ code }) => code)).toContain('ITEM_REFUSED')

    await regions.shut('us')
    await regions.reopen('us', { limits: HIGH })
    await regions.until(async () => (await regions.us.get(id))?.data.later === true, 'anti-entropy')
    expect((await regions.us.get(id))?.data).toEqual({ ...large, later: true })
  })

  it('[QUO-3] keeps the peer out of the quorums of its writes, until the peer can accept it', async () => {
    await using regions = await openMixed()
    await expectUnmet(regions.eu.create(large, all))
    const { id } = await regions.eu.create({ role: 'admin' }, all)
    await expectUnmet(regions.eu.update(id, large, all))
    await expectUnmet(regions.eu.update(id, { role: 'guest' }, all))
    // A repeated write changes nothing, and waits for the commit that the peer has already acknowledged.
    await expectUnmet(regions.eu.update(id, { role: 'guest' }, all))
    expect((await regions.us.get(id))?.data).toEqual({ role: 'admin' })

    await regions.shut('us')
    await regions.reopen('us', { limits: HIGH })
    await regions.eu.update(id, { theme: 'dark' }, all)
    expect((await regions.us.get(id))?.data.role).toBe('guest')
  })

  it('does not keep its own logout from the peer', async () => {
    await using regions = await openMixed()
    const { id } = await regions.eu.create({}, { write: 'all' })
    await regions.eu.update(id, large)
    await regions.eu.end(id, { write: 'all' })
    expect(await regions.us.get(id)).toBeUndefined()
  })
})

describe('[QUO-3] a write that a peer has skipped', () => {
  const large = { draft: text(20_000), role: 'guest' }
  /** A function that sets what is set commits nothing, so only earlier acknowledgements could confirm it. */
  const repeatIn = (region: Pick<SessionApi, 'update'>, id: string) =>
    region.update(id, (data) => void Object.assign(data, { role: 'guest' }), { ...all, touch: false })

  const openSkipping = async () => {
    const regions = await openMixed()
    const { id } = await regions.eu.create({ role: 'admin' }, all)
    await expectUnmet(regions.eu.update(id, large, all))
    return { regions, id }
  }

  it('is not confirmed when it is repeated after a renewal', async () => {
    const { regions, id } = await openSkipping()
    await using _ = regions
    await regions.eu.touch(id, { idleTimeout: '2h' })
    await regions.eu.create({}, all)
    await expectUnmet(repeatIn(regions.eu, id))
  })

  it.each(['eu', 'us'] as const)('is not confirmed when it is repeated after a restart of %s', async (name) => {
    const { regions, id } = await openSkipping()
    await using _ = regions
    await regions.shut(name)
    await regions.reopen(name, { limits: name === 'eu' ? HIGH : LOW })
    await regions.eu.create({}, all)
    await expectUnmet(repeatIn(regions.eu, id))
  })

  it('is not confirmed when a third region repeats it', async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'], { limits: HIGH })
    await regions.shut('us')
    await regions.reopen('us', { limits: LOW })
    const { id } = await regions.eu.create({ role: 'admin' }, all)
    await regions.eu.update(id, large, { write: 'majority' })
    await regions.ap.create({}, all)
    await expectUnmet(repeatIn(regions.ap, id))
  })

  it('is confirmed when it is repeated after the peer has raised its limit', async () => {
    const { regions, id } = await openSkipping()
    await using _ = regions
    await regions.shut('us')
    await regions.reopen('us', { limits: HIGH })
    await repeatIn(regions.eu, id)
    expect((await regions.us.get(id))?.data).toEqual(large)
  })

  it('no longer keeps acknowledgements from counting once both regions have the same records', () =>
    withRegions(['eu', 'us'], { seed: 1, limits: LOW }, async (regions, { time }) => {
      await regions.shut('eu')
      await regions.reopen('eu', { limits: HIGH })
      const skipped = await regions.eu.create(large)
      const { id } = await regions.eu.create({ role: 'guest' }, all)
      await regions.eu.end(skipped.id, all)
      await time.sleep(10_000)
      await regions.shut('us')
      await expect(repeatIn(regions.eu, id)).resolves.toBeDefined()
    }))
})

describe('[QUO-3] a peer that is skipping one session confirms the writes of others', () => {
  const skipOne = async <N extends string>(regions: Regions<N | 'eu' | 'us'>) => {
    await regions.shut('us')
    await regions.reopen('us', { limits: LOW })
    await regions.eu.create({ draft: text(20_000) })
    const { id } = await regions.eu.create({ n: 0 }, all)
    expect(regions.us.status().totals.refusedItems).toBeGreaterThan(0)
    return id
  }
  const patient = { ...all, timeout: '30s' } as const

  it('once its full storage has room again', () =>
    withRegions(['eu', 'us'], { seed: 1, limits: HIGH }, async (regions, { time, disks }) => {
      const id = await skipOne(regions)
      const { fullParts } = disks.get('us')!
      fullParts.add('journal')
      const waiting = regions.eu.update(id, { n: 1 }, patient)
      await time.sleep(500)
      fullParts.clear()
      await waiting
      expect((await regions.us.get(id))?.data).toEqual({ n: 1 })
    }))

  it('through a relay', () =>
    withRegions(['eu', 'us', 'ap'], { seed: 1, limits: HIGH }, async (regions, { time, network }) => {
      const id = await skipOne(regions)
      await regions.until(() => regions.eu.status().links.us?.state === 'live', 'the direct link')
      await time.sleep(1_000)
      network.block('eu', 'us')
      network.block('us', 'eu')
      network.reset('eu', 'us')
      await time.sleep(3_000)
      await regions.eu.update(id, { n: 1 }, patient)
      expect((await regions.us.get(id))?.data).toEqual({ n: 1 })
    }))
})
