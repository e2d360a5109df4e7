/** A region whose processes are partly of a build that announces neither taints nor free shards. */
import { openRegion } from '@sojourn/region'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { SECRET } from '#support/regions/regions.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { until } from '#support/until.js'

describe('[RANK-1] the current build and an earlier one (commit 9c5e5e72)', () => {
  let openEarlier: typeof openRegion
  beforeAll(async () => {
    const urlOf = await buildOf('9c5e5e72', ['sojourn'])
    openEarlier = (loadEarlier(urlOf('region')) as { openRegion: typeof openRegion }).openRegion
  }, BUILDING_MS)

  it.for(['directory', 'database'])('share shards, and drain to each other, in a %s', async (kind, { skip }) => {
    skip(kind === 'database' && !(await hasPostgres()))
    onTestFinished(closeOpened)
    await using postgres = kind === 'database' ? await PostgresServer.start() : undefined
    const options = { region: 'eu', location: postgres?.url ?? (await temporary()), secret: SECRET, shards: 4 }
    await using first = await openEarlier(options)
    const sessions = await Promise.all(Array.from({ length: 16 }, () => first.create({ n: 0 })))
    const replace = async (leaving: typeof first, next: typeof first) => {
      await until(() => next.replicas.size === 2, 'the next process has its share')
      leaving.drain()
      await Promise.all(sessions.flatMap(({ id }) => [leaving, next].map((region) => region.increment(id, '/n', 1))))
      await until(() => next.replicas.size === 4, 'it has all shards')
      expect(next.health()).toEqual({ isHealthy: true })
    }
    await using second = await openRegion(options)
    await replace(first, second)
    await using third = await openEarlier(options)
    await replace(second, third)
    for (const { id } of sessions) expect((await second.get(id))?.data).toEqual({ n: 4 })
  })
})
