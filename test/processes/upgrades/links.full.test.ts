/** Links with real earlier builds. Version 3 has no lanes and keeps no journal for peers, and 4 lists no backlog. */
import { openReplica, type Replica } from '@sojourn/replica'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { contents, SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

type Name = 'ap' | 'eu' | 'us'
type Build = 'earlier' | 'current'

const NAMES: readonly Name[] = ['ap', 'eu', 'us']

/** Earlier builds list a session's handle only as `key`. */
const contentsOf = async (region: Replica) => {
  const { sessions, ...rest } = await contents(region)
  return { ...rest, sessions: sessions.map((session) => ({ handle: session.key, ...session })) }
}

describe.each([
  ['b1812629', 3],
  ['9c5e5e72', 4],
  ['7756aa81', 6],
  ['0e1e8e1c', 8],
])('the current build and an earlier one (commit %s)', (commit, version) => {
  const builds = { current: openReplica, earlier: openReplica }
  beforeAll(async () => {
    builds.earlier = loadEarlier((await buildOf(commit))('replica')).openReplica
  }, BUILDING_MS)

  const opened = new Opened()
  afterEach(async () => {
    await opened.close()
    await closeOpened()
  })

  it('[UPGRADE-1] [CATCH-2] regions of both builds catch each other up, through an upgrade and a rollback', async () => {
    const places = new Map<Name, { readonly location: string; readonly port: number }>()
    for (const name of NAMES) places.set(name, { location: await temporary(), port: await freePort() })
    const regions = new Map<Name, Replica>()
    /** The last value of each session. Undefined once it has ended. */
    const ledger = new Map<string, number | undefined>()

    const start = async (name: Name, build: Build) => {
      await regions.get(name)?.close()
      const { location, port } = places.get(name)!
      const others = NAMES.filter((other) => other !== name)
      const replica = await builds[build]({
        region: name,
        location,
        listen: { port },
        peers: Object.fromEntries(others.map((other) => [other, `ws://127.0.0.1:${places.get(other)!.port}`])),
        secret: SECRET,
        // Only eu is rolled back.
        ...(name === 'eu' && build === 'current' && { maxFormat: 5 }),
        // Without digests, nothing repairs what a catch-up has missed.
        links: { heartbeat: 100, timeout: '60s', maxReconnectDelay: 100, digestInterval: '1h' },
        limits: { maxRecentCommits: 8, checkpointBytes: 32 * 1024 },
      })
      regions.set(name, opened.add(replica))
    }
    /** Creates, changes and ends sessions: many more commits than a tail has. */
    const work = async (name: Name) => {
      const region = regions.get(name)!
      const live = [...ledger].filter(([, value]) => value !== undefined)
      const changes = live.map(async ([id, value], index) => {
        ledger.set(id, index % 10 === 0 ? undefined : value! + 1)
        await (index % 10 === 0 ? region.end(id) : region.update(id, { value: value! + 1 }))
      })
      const logins = Array.from({ length: 30 }, async () => {
        ledger.set((await region.create({ value: 0, token: 'x'.repeat(3_000) })).id, 0)
      })
      await Promise.all([...changes, ...logins])
    }
    const expectLedger = async () => {
      const all = [...regions.values()]
      const isInSync = () =>
        all.every((one) =>
          all.every(
            (other) => one === other || (one.status().vector[other.status().replica] ?? 0) >= other.status().head,
          ),
        )
      await until(isInSync, 'all regions to hold all commits')
      for (const region of all) {
        for (const [id, value] of ledger) expect((await region.get(id))?.data.value).toBe(value)
        expect(await contentsOf(region)).toEqual(await contentsOf(all[0]!))
      }
    }
    /** Lets a region miss the work of another, which restarts as `build` before it returns. */
    const miss = async (absent: Name, absentBuild: Build, writer: Name, writerBuild: Build) => {
      await regions.get(absent)?.close()
      await work(writer)
      await start(writer, writerBuild)
      await start(absent, absentBuild)
      await expectLedger()
    }

    await start('eu', 'earlier')
    await work('eu')
    await start('us', 'current')
    await expectLedger()
    await miss('eu', 'earlier', 'us', 'current')
    expect(regions.get('us')!.status().links.eu).toMatchObject({ version })
    await miss('us', 'current', 'eu', 'current')
    // A new region of the earlier build copies from two current ones.
    await miss('ap', 'earlier', 'eu', 'current')
    expect(regions.get('us')!.status().links.eu).toMatchObject({ version: 9 })
    // eu is rolled back while its journal keeps commits for us, and upgraded again after the earlier build has dropped them.
    await miss('us', 'current', 'eu', 'earlier')
    await regions.get('us')!.close()
    for (const build of ['current', 'earlier', 'current'] as const) {
      await start('eu', build)
      await work('eu')
    }
    await start('us', 'current')
    await expectLedger()
    for (const region of regions.values()) await region.create({}, { write: 'all', timeout: '60s' })
  })
})
