/** Backups of a region whose shards move, and restores into a directory. */
import { symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Row } from '@sojourn/core/internal'
import { fillRegion, forgetRestored, hostRegion, isRestored, openRegion } from '@sojourn/region'
import { WholeRegion } from '@sojourn/region/admin'
import { expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

const SHARDS = 4

const openServer = async (location: string) => {
  const region = await hostRegion(
    { region: 'eu', location, shards: SHARDS },
    { answer: (request) => whole.answer(request) },
  )
  const whole: WholeRegion<Record<string, never>> = new WholeRegion(region, {})
  return { region, whole }
}

it('a backup is complete even if a shard changes its owner while it is copied', async () => {
  const directory = await temporary()
  const first = await openServer(join(directory, 'data'))
  // Enough sessions that each shard is copied in several parts.
  const sessions = await Promise.all(Array.from({ length: 400 * SHARDS }, (_, n) => first.region.create({ n })))
  const second = await openServer(join(directory, 'data'))
  await until(() => second.region.replicas.size === SHARDS / 2, 'the shards to be spread')

  const parts: (readonly Row[])[] = []
  let closing: Promise<void> | undefined
  for await (const rows of second.whole.rows()) {
    parts.push(rows)
    // In the middle of the first shard.
    if (rows.length > 0) closing ??= first.region.close()
  }
  await closing
  await until(() => second.region.replicas.size === SHARDS, 'the second server to run all shards')
  await second.region.close()

  const copy = (async function* () {
    yield* parts
  })()
  const location = join(directory, 'copy')
  await fillRegion(location, copy, { region: 'eu', shards: SHARDS, takenAt: 0, around: (engine) => engine })
  await using restored = await openRegion({ region: 'eu', location })
  expect(await restored.count()).toBe(sessions.length)
  for (const { id, data } of sessions) expect((await restored.get(id))?.data).toEqual(data)
})

it('[BACKUP-3] an app cannot open a sharded directory by any path while it is flagged as restored', async () => {
  const data = await temporary()
  const [location, link] = [join(data, 'store'), join(data, 'link')]
  await (await openRegion({ region: 'eu', location, shards: 2 })).close()
  await writeFile(join(data, 'restored.json'), '{"takenAt":0}')
  await symlink(location, link, 'junction')
  for (const path of [location, link])
    await expect(openRegion({ region: 'eu', location: path })).rejects.toThrow('was restored from a backup')
  await using server = await hostRegion({ region: 'eu', location }, { awaitsRestored: true })
  expect(await isRestored(server.storage)).toBe(true)
  await forgetRestored(server.storage)
  await using app = await openRegion({ region: 'eu', location })
  expect(await app.count()).toBe(0)
})

it('[BACKUP-3] an app with peers opens a restored region, and serves once every peer has reported', async () => {
  const directory = await temporary()
  const location = join(directory, 'eu')
  const options = { region: 'eu', location, shards: 2, secret: SECRET, listen: { port: 0 }, peers: { us: null } }
  const before = await openRegion({ ...options, peers: {} })
  const [ended, kept] = await Promise.all([before.create({}), before.create({})])
  await before.close()
  await writeFile(join(location, 'restored.note'), '0')

  await using eu = await openRegion(options)
  await expect(eu.get(ended.id)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  await until(() => /restored from a backup/.test(JSON.stringify(eu.health())), 'the reason')

  await using us = await openRegion({ ...options, region: 'us', location: join(directory, 'us'), peers: { eu: null } })
  await us.end(ended.id)
  await us.addPeer('eu', `ws://127.0.0.1:${eu.address!.port}`)
  await until(async () => eu.health().isHealthy && !(await isRestored(eu.storage)), 'the report of us')
  expect([await eu.get(ended.id), await eu.get(kept.id)]).toMatchObject([undefined, { id: kept.id }])
})
