/** Tests how regions switch to the newest storage format. `links.maxVersion` imitates an earlier version. */
import { sleep } from '@sojourn/core/internal'
import { levelEngine } from '@sojourn/store'
import { afterEach, describe, expect, it } from 'vitest'
import type { Regions } from '#support/regions/regions.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { openRegions, steppedClock } from '#support/simulation/virtual-regions.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const LINKS = { heartbeat: 50, timeout: '30s', maxReconnectDelay: 100 } as const
const EARLIER = { links: { ...LINKS, maxVersion: 2 } }
const HELD = { maxFormat: 4 }
/** Overrides both `EARLIER` and `HELD`. */
const UPGRADED = { links: LINKS, maxFormat: 5 }

const emptyDisk = async () => ({ location: await temporary(), ports: { storage: levelEngine } })

const formatsOf = ({ all }: Pick<Regions<string>, 'all'>) => all.map((replica) => replica.status().format!.current)
const switched = (regions: Pick<Regions<string>, 'all'>) =>
  until(() => formatsOf(regions).every((format) => format === 5), 'format 5')

describe('[FORMAT-1] keeping the old storage format', () => {
  it.each([
    ['an earlier version', EARLIER, 'links.maxVersion is 2', '"ap" runs an earlier version'],
    ['maxFormat', HELD, 'maxFormat is 4', '"ap" has a lower maxFormat'],
  ])(
    'regions keep the old storage format while a peer has %s, and switch when it is upgraded',
    async (_, ap, own, theirs) => {
      await using regions = await openRegions(['eu', 'us', 'ap'], { each: { ap } })
      await regions.eu.create({ n: 1 }, { write: 'all', timeout: '5s' })
      await regions.settled()
      expect(regions.ap.status().format).toEqual({ current: 4, reasons: [own] })
      expect(regions.eu.status().format).toEqual({ current: 4, reasons: [expect.stringContaining(theirs)] })
      await regions.reopen('ap', UPGRADED)
      await switched(regions)
      expect(regions.eu.status().format).toEqual({ current: 5, reasons: [] })
      await regions.settled()
    },
  )

  it('regions keep the old storage format while a peer is down, because it may return with an earlier version', async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'], { each: { us: HELD } })
    await regions.settled()
    await regions.shut('ap')
    await regions.reopen('us', UPGRADED)
    await regions.us.create({}, { write: 'majority', timeout: '5s' })
    expect(regions.eu.status().format).toEqual({ current: 4, reasons: ['"ap" is not linked'] })
    await regions.reopen('ap', EARLIER)
    await regions.settled()
    expect(formatsOf(regions)).toEqual([4, 4, 4])
  })

  it('a region keeps the old storage format while the app has yet to add its peers', async () => {
    await using regions = await openRegions(['eu', 'us'], { each: { us: EARLIER } })
    await regions.us.create({}, { write: 'all', timeout: '5s' })
    const eu = await regions.reopen('eu', { peers: {} })
    expect(eu.status().format).toEqual({ current: 4, reasons: [expect.stringContaining('has had peers')] })
    eu.addPeer('us', null)
    await regions.settled()
  })
})

describe('[FORMAT-1] a region whose peers do not link', () => {
  const FIVE_SECONDS = { links: { ...LINKS, timeout: '5s' } } as const

  it('switches to the new storage format if it is new, when it turns healthy without them', async () => {
    await using regions = await openRegions(['eu', 'us'], FIVE_SECONDS)
    await regions.shut('us')
    const eu = await regions.reopen('eu', await emptyDisk())
    expect(eu.status().format).toEqual({ current: 4, reasons: ['"us" is not linked'] })
    await switched(regions)
    expect(eu.status().links.us!.standing).toBe('alone')
    await regions.reopen('us')
    await regions.settled()
  })

  it.each([
    ['has sessions', async () => ({}), (regions: Regions<'eu' | 'us'>) => regions.shut('us')],
    [
      'is new, but a peer refuses it',
      emptyDisk,
      (regions: Regions<'eu' | 'us'>) => regions.reopen('us', { ...HELD, peers: {} }),
    ],
  ])('keeps the old storage format if it %s', async (_, disk, withdrawPeer) => {
    const clock = steppedClock()
    await using regions = await openRegions(['eu', 'us'], { ...FIVE_SECONDS, ports: { clock }, each: { us: HELD } })
    await regions.eu.create({})
    await withdrawPeer(regions)
    const eu = await regions.reopen('eu', await disk())
    await sleep(clock, 20_000)
    expect(eu.status().format).toEqual({ current: 4, reasons: ['"us" is not linked'] })
  })
})

describe('[FORMAT-2] following a peer to the new storage format', () => {
  it('a region switches to the new storage format when a peer that is linked to all regions has switched', async () => {
    const pairs = [['eu', 'us'] as const, ['us', 'ap'] as const]
    await using regions = await openRegions(['eu', 'us', 'ap'], { pairs })
    await switched(regions)
  })

  it('a region with an empty store switches to the new storage format, even though another peer is down', async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'])
    await switched(regions)
    await regions.eu.create({ n: 1 })
    await regions.shut('ap')
    await regions.reopen('us', await emptyDisk())
    await regions.settled('eu', 'us')
    expect(formatsOf(regions)).toEqual([5, 5])
  })

  it.each([
    ['an earlier version', EARLIER],
    ['maxFormat', HELD],
  ])(
    '[FORMAT-3] a region that is held back by %s receives nothing after its peers switch format, and loses no data',
    async (_, options) => {
      await using regions = await openRegions(['eu', 'us'])
      await switched(regions)
      const theirs = await regions.eu.create({ from: 'eu' })
      const disk = await emptyDisk()
      const us = await regions.reopen('us', { ...options, ...disk })
      const own = await us.create({ from: 'us' })
      await until(
        () => regions.all.every((each) => Object.values(each.status().links)[0]!.lastError?.code === 'LINK_VERSION'),
        'both sides to name the reason',
      )
      expect([await us.get(theirs.id), us.status().format!.current]).toEqual([undefined, 4])
      await regions.reopen('us', disk)
      await regions.settled()
      expect((await regions.eu.get(own.id))?.data).toEqual({ from: 'us' })
    },
  )

  it('a region does not adopt the format of a new peer if that would cut off an older peer', async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'], { each: { us: EARLIER } })
    await regions.reopen('ap', { ...(await emptyDisk()), peers: {} })
    regions.ap.addPeer('eu', null)
    await until(() => regions.ap.status().links.eu!.lastError?.why.includes('"us" runs an earlier'), 'the refusal')
    expect(formatsOf(regions)).toEqual([4, 4, 5])
  })
})
