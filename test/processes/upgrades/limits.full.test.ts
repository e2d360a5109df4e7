/** Links with the real version 0.9.0, which skips a peer's sessions that exceed its limits. */
import { openReplica, type Replica } from '@sojourn/replica'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const RELEASE = '2b5dcebc'
const LIMITS = {
  eu: { maxKeyBytes: 400, maxSessionBytes: 40_000, maxRecordBytes: 80_000 },
  us: { maxKeyBytes: 100, maxSessionBytes: 4_096, maxRecordBytes: 8_192 },
}
const all = { write: 'all', timeout: '20s' } as const

const builds = { current: openReplica, earlier: openReplica }
beforeAll(async () => {
  builds.earlier = loadEarlier((await buildOf(RELEASE))('replica')).openReplica
}, BUILDING_MS)

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

/** Returns a function that starts eu, with high limits, or us, with low ones. A region keeps its directory. */
const deploy = async () => {
  const ports = { eu: await freePort(), us: await freePort() }
  const locations = { eu: await temporary(), us: await temporary() }
  return async (region: 'eu' | 'us', build: keyof typeof builds): Promise<Replica> => {
    const peer = region === 'eu' ? 'us' : 'eu'
    const replica = await builds[build]({
      region,
      location: locations[region],
      listen: { port: ports[region] },
      peers: { [peer]: `ws://127.0.0.1:${ports[peer]}` },
      secret: SECRET,
      links: { heartbeat: 100, timeout: '60s', maxReconnectDelay: 100, digestInterval: '1s' },
      limits: LIMITS[region],
    })
    return opened.add(replica)
  }
}

describe.each([
  ['a large value', { draft: 'x'.repeat(20_000) }],
  ['a long key', { ['k'.repeat(300)]: true }],
])('[UPGRADE-1] [DATA-3] a session with %s', (_, large) => {
  it('is stored when version 0.9 writes it, and stays readable after a rollback', async () => {
    const start = await deploy()
    const [eu, us] = [await start('eu', 'earlier'), await start('us', 'current')]
    const { id } = await eu.create({ role: 'admin' }, all)
    await eu.update(id, large, all)
    await us.update(id, (draft) => void delete draft.role, all)
    expect((await eu.get(id))?.data).toEqual(large)
    expect(us.status().totals.refusedItems).toBe(0)

    await us.close()
    expect((await (await start('us', 'earlier')).get(id))?.data).toEqual(large)
  })

  it.each(['current', 'earlier'] as const)(
    '[QUO-3] [QUO-5] keeps version 0.9 out of the quorums of its writes in the %s build, but not out of others',
    async (build) => {
      const start = await deploy()
      const [eu, us] = [await start('eu', build), await start('us', 'earlier')]
      const expectUnmet = (call: Promise<unknown>) => expect(call).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
      const briefly = { ...all, timeout: '1s' } as const
      const { id } = await eu.create({ role: 'admin' }, all)
      const other = await eu.create({}, all)
      await expectUnmet(eu.update(id, large, briefly))
      await eu.update(other.id, { n: 1 }, all)
      await expectUnmet(eu.update(id, { role: 'guest' }, briefly))
      await expectUnmet(eu.rotate(id, briefly))
      await eu.update(other.id, { n: 2 }, all)
      expect((await us.get(id))?.data).toEqual({ role: 'admin' })
      expect((await us.get(other.id))?.data).toEqual({ n: 2 })
    },
  )

  it.each(['current', 'earlier'] as const)(
    'is skipped by version 0.9 without stopping its link to the %s build, and arrives after the upgrade',
    async (build) => {
      const start = await deploy()
      const [eu, us] = [await start('eu', build), await start('us', 'earlier')]
      const edited = await eu.create({}, all)
      const { failures } = eu.status().links.us!
      await eu.update(edited.id, large)
      const created = await eu.create(large)
      const other = await eu.create({ n: 1 }, all)
      await us.update(other.id, { n: 2 }, all)
      expect(us.status().totals.refusedItems).toBeGreaterThan(0)
      expect(eu.status().links.us!.failures).toEqual(failures)

      await us.close()
      const upgraded = await start('us', 'current')
      await eu.update(other.id, { n: 3 }, all)
      await until(async () => (await upgraded.count()) === 3, 'anti-entropy')
      for (const { id } of [edited, created]) {
        await until(async () => Object.keys((await upgraded.get(id))!.data).length > 0, 'anti-entropy')
        expect((await upgraded.get(id))?.data).toEqual(large)
      }
    },
  )
})
