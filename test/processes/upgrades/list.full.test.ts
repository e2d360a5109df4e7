/** Upgrades from a real build that has format 5, and merges every edit of an array. */
import { openReplica, type Replica } from '@sojourn/replica'
import { afterEach, beforeAll, describe, expect, it } from 'vitest'
import { anyHandler, anySession, serially } from '#support/documents/handlers.js'
import type { Draft } from '#support/documents/list-world.js'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { until } from '#support/until.js'

const EVERYWHERE = { write: 'all', timeout: '60s' } as const
const DECLARATIONS = [{}, {}, { merge: ['/cart'] }, { merge: [''] }]

describe('the current build and an earlier one (commit 224c603)', () => {
  let openEarlier: typeof openReplica
  beforeAll(async () => {
    openEarlier = loadEarlier((await buildOf('224c6030'))('replica')).openReplica
  }, BUILDING_MS)

  const opened = new Opened()
  afterEach(async () => {
    await opened.close()
    await closeOpened()
  })

  const random = seeded(1)
  /** Makes a random edit, which must store exactly its data. */
  const edit = async (region: Replica, id: string): Promise<void> => {
    const handler = anyHandler(random)
    const expected = serially((await region.get(id))!.data, [handler])
    const { data } = await region.update<Draft>(id, (draft) => void handler.run(draft), DECLARATIONS[random.below(4)])
    expect(data, handler.name).toEqual(expected)
  }
  const create = (region: Replica) =>
    Promise.all(Array.from({ length: runs(200) }, async () => (await region.create(anySession(random), EVERYWHERE)).id))
  const dataOf = (region: Replica, ids: readonly string[]) =>
    Promise.all(ids.map(async (id) => (await region.get(id))!.data))

  it("[UPGRADE-1] the current and an earlier build each open the other's store and edit its arrays", async () => {
    const options = { region: 'eu', location: await temporary() }
    let region = opened.add(await openEarlier(options))
    const ids = await create(region)
    const openForRollback: typeof openReplica = (given) => openReplica({ ...given, maxFormat: 5 })
    for (const open of [openForRollback, openEarlier, openReplica]) {
      for (const id of [...ids, ...ids, ...ids]) await edit(region, id)
      const before = await dataOf(region, ids)
      await region.close()
      region = opened.add(await open(options))
      expect(await dataOf(region, ids)).toEqual(before)
    }
  })

  it('[UPGRADE-1] [DOC-5] regions of the current and an earlier build agree on arrays that both edit during a partition', async () => {
    const options = { secret: SECRET, location: ':memory:', links: { maxReconnectDelay: 100 } }
    const eu = opened.add(await openReplica({ ...options, region: 'eu', listen: { port: 0 }, peers: { us: null } }))
    const us = opened.add(
      await openEarlier({ ...options, region: 'us', peers: { eu: `ws://127.0.0.1:${eu.address!.port}` } }),
    )
    const regions = [eu, us]
    await until(() => regions.every((region) => region.status().format?.current === 5), 'format 5')
    const ids = await create(eu)
    for (let round = 0; round < 5; round++) {
      for (const region of regions) region.isolate()
      for (const id of [...ids, ...ids]) for (const region of regions) await edit(region, id)
      for (const region of regions) region.rejoin()
      for (const region of regions) await region.create({}, EVERYWHERE)
      expect(await dataOf(us, ids)).toEqual(await dataOf(eu, ids))
    }
  })
})
