/** A region that has lost rows waits for its peers like an empty one. */
import { readdirSync, rmSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { Level } from 'level'
import { openRegion, type Region, type RegionOptions } from 'sojourn'
import { afterEach, expect, it } from 'vitest'
import { contents, openRegions, SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { ringOf } from '#support/stores/encrypted.js'
import { make, rowsAt } from '#support/stores/rot.js'
import { SPLITS_EVERY_ROW } from '#support/stores/split-limits.js'
import { until } from '#support/until.js'
import { STATE_KEY } from '../../src/records/row.js'

afterEach(closeOpened)

const newestTable = (location: string): string =>
  join(
    rowsAt(location),
    readdirSync(rowsAt(location))
      .sort()
      .findLast((name) => name.endsWith('.ldb'))!,
  )

it.each([1, 2])(
  'a region of %i shards stays unhealthy until its lost rows are back, also after a restart',
  async (shards) => {
    const location = await temporary()
    const common = { secret: SECRET, shards, links: { digestInterval: '1h', timeout: 500, heartbeat: 100 } } as const
    await using us = await openRegion({
      ...common,
      region: 'us',
      location: await temporary(),
      listen: { port: 0 },
      peers: { eu: null },
    })
    const peers = { us: `ws://127.0.0.1:${us.address!.port}` }
    const run = async <T>(call: (eu: Region) => Promise<T>, options?: Partial<RegionOptions>) => {
      await using eu = await openRegion({ ...common, region: 'eu', location, peers, ...options })
      return await call(eu)
    }
    const untilBothCount = (eu: Region, count: number) =>
      until(async () => eu.health().isHealthy && (await us.count()) === count, 'the peer')
    const sessions = await run(async (eu) => {
      const created = await Promise.all(Array.from({ length: 40 }, () => eu.create({})))
      await untilBothCount(eu, 40)
      return created
    })
    await run((eu) => Promise.all(sessions.map(({ id }) => eu.end(id))).then(() => untilBothCount(eu, 0)))
    rmSync(newestTable(shards === 1 ? location : join(location, 'shard-1')))

    // The peer refuses another secret, so it is known to run, and supplies nothing.
    const isHealthyWithoutPeer = () =>
      run(
        async (eu) => {
          const hasGivenUp = () =>
            eu
              .status()
              .shards.every(({ replica }) => replica?.links.us?.standing === 'alone' && replica.links.us.lastError)
          await until(hasGivenUp, 'the end of the usual wait')
          return eu.status().shards.at(-1)!.replica!.past !== 'empty' || eu.health().isHealthy
        },
        { secret: `another ${SECRET}`, subjectKey: SECRET },
      )
    for (const _ of ['the repair', 'the next start']) expect(await isHealthyWithoutPeer()).toBe(false)
    expect(await run((eu) => until(() => eu.health().isHealthy, 'the refill').then(() => eu.count()))).toBe(0)
    expect(await isHealthyWithoutPeer()).toBe(true)
  },
)

it('a peer refills a region whose data keys were in a lost table', async () => {
  await using regions = await openRegions(['eu', 'us'], { disk: true, encryption: ringOf('a') })
  await make(regions.eu, 10)
  await regions.settled()
  await regions.shut('eu')
  rmSync(newestTable(regions.location('eu')))
  await regions.reopen('eu')
  await until(() => regions.eu.status().isCaughtUp, 'the refill')
  expect((await contents(regions.eu)).sessions).toHaveLength(10)
})

it('two regions that have lost different rows fill each other', async () => {
  const names = ['eu', 'us'] as const
  await using regions = await openRegions(names, { disk: true, links: { digestInterval: '1h' } })
  const tables = []
  for (const damaged of names) {
    await make(regions[damaged], 10)
    await regions.settled()
    for (const name of names) await regions.reopen(name)
    tables.push(newestTable(regions.location(damaged)))
  }
  for (const name of names) await regions.shut(name)
  for (const table of tables) rmSync(table)
  for (const name of names) await regions.reopen(name)
  await until(() => regions.all.every((region) => region.status().isCaughtUp), 'both refills')
  for (const region of regions.all) expect((await contents(region)).sessions).toHaveLength(20)
})

/** Leaves all regions stopped. The `table` of "eu" has a logout and a part of the index. "ap" has never run. */
const afterLogout = async () => {
  const root = await temporary()
  const common = { secret: SECRET, links: { digestInterval: '1h', timeout: 500, heartbeat: 100 } } as const
  const location = join(root, 'eu')
  const openEu = (peers: RegionOptions['peers'] = { us: null, ap: null }) =>
    openRegion({ ...common, region: 'eu', location, listen: { port: 0 }, peers })
  const openPeer = (region: 'us' | 'ap', eu: Region) => {
    const peers = { eu: `ws://127.0.0.1:${eu.address!.port}`, [region === 'us' ? 'ap' : 'us']: null }
    return openRegion({ ...common, region, location: join(root, region), peers })
  }
  const run = async <T>(call: (eu: Region) => Promise<T>) => {
    await using eu = await openEu()
    await using _ = await openPeer('us', eu)
    await untilStanding(eu, 'us', 'level')
    return await call(eu)
  }
  const quorum = { write: 'majority', timeout: '30s' } as const
  const [ended, live] = await run((eu) => Promise.all([eu.create({}, quorum), eu.create({}, quorum)]))
  await run((eu) => eu.end(ended.id, quorum))
  const table = newestTable(location)
  const tableOfUs = newestTable(join(root, 'us'))
  await run((eu) => eu.create({}, quorum))
  return { location, table, tableOfUs, openEu, openPeer, ended: ended.id, live: live.id }
}

const linkOf = (region: Region, peer: string) => region.status().shards[0]?.replica?.links[peer]
const refusalAt = (region: Region) => linkOf(region, 'eu')?.lastError?.why.match(/^LINK_REGION.*/)?.[0]

const untilStanding = (region: Region, peer: string, standing: string) =>
  until(() => linkOf(region, peer)?.standing === standing, `${peer} to be ${standing}`)

// These tests damage a table of an earlier run. If every row is split, a sweep has compacted that table away.
if (!SPLITS_EVERY_ROW) {
  it('a region that has dropped its index with a truncated table serves nothing until a peer with data links', async () => {
    const { table, openEu, openPeer, ended, live } = await afterLogout()
    truncateSync(table, 100)
    await (await openEu()).close()
    await using eu = await openEu()
    const expectRefusal = async () => {
      for (const call of [() => eu.get(ended), () => eu.touch(ended)])
        await expect(call()).rejects.toThrow(/UNAVAILABLE.*truncated table/)
      expect(eu.health().isHealthy).toBe(false)
    }
    await untilStanding(eu, 'us', 'alone')
    await expectRefusal()
    await using ap = await openPeer('ap', eu)
    await ap.create({})
    await until(() => refusalAt(ap) ?? linkOf(ap, 'eu')?.standing === 'level', 'the answer of eu')
    await expect(ap.get(ended)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(refusalAt(ap)).toMatch(/truncated table.*remove lost regions$/)
    await expectRefusal()
    await using _filled = await openPeer('us', eu)
    await until(() => eu.health().isHealthy, 'the refill')
    await untilStanding(ap, 'eu', 'level')
    for (const region of [eu, ap])
      expect([await region.get(ended), (await region.get(live))?.id]).toEqual([undefined, live])
  })

  it('a region that has lost its state row with its index takes the refill of one peer', async () => {
    const { location, table, openEu, openPeer, ended, live } = await afterLogout()
    const level = new Level<Uint8Array>(rowsAt(location), { keyEncoding: 'view' })
    await level.del(STATE_KEY)
    await level.close()
    truncateSync(table, 100)
    // A short journal would still name the earlier feeds.
    rmSync(join(location, 'journal'), { recursive: true })
    await using eu = await openEu()
    await using us = await openPeer('us', eu)
    await until(() => refusalAt(us) ?? eu.health().isHealthy, 'the refill')
    expect([refusalAt(us), await eu.get(ended), (await eu.get(live))?.id]).toEqual([undefined, undefined, live])
  })

  it('a region that has dropped its index stops waiting if all its peers are empty', async () => {
    const { location, table, openEu, openPeer, live } = await afterLogout()
    truncateSync(table, 100)
    rmSync(join(location, '../us'), { recursive: true })
    await using eu = await openEu()
    await using us = await openPeer('us', eu)
    await using ap = await openPeer('ap', eu)
    await until(() => [eu, us, ap].every((region) => region.health().isHealthy), 'all regions')
    expect(await ap.get(live)).toBeDefined()
  })

  it('two regions that have dropped their indexes wait for the third, until it is removed', async () => {
    const { table, tableOfUs, openEu, openPeer, live } = await afterLogout()
    for (const each of [table, tableOfUs]) truncateSync(each, 100)
    await using eu = await openEu()
    await using us = await openPeer('us', eu)
    await until(() => linkOf(eu, 'us')?.failures.LINK_REGION || eu.health().isHealthy, 'the first contact')
    for (const region of [eu, us]) await expect(region.get(live)).rejects.toThrow(/gone for good, remove them/)
    for (const region of [eu, us]) await region.removePeer('ap')
    await until(() => eu.health().isHealthy && us.health().isHealthy, 'both regions')
    expect(await us.get(live)).toBeDefined()
  })

  it('a start without peers accepts the loss of a dropped table', async () => {
    const { table, openEu, live } = await afterLogout()
    truncateSync(table, 100)
    await (await openEu()).close()
    await using eu = await openEu({})
    expect(await eu.get(live)).toBeDefined()
  })
}

it('a region whose index has survived a truncated table serves while its peers are silent', async () => {
  const { location, openEu, ended, live } = await afterLogout()
  const level = new Level(rowsAt(location))
  await level.del('unused')
  await level.close()
  // The next opening writes that deletion to a new table.
  await level.open()
  await level.close()
  truncateSync(newestTable(location))
  await using eu = await openEu()
  await until(() => eu.health().isHealthy, 'the end of the usual wait')
  expect(readdirSync(rowsAt(location))).toContain('incomplete')
  expect([await eu.get(ended), (await eu.get(live))?.id]).toEqual([undefined, live])
})
