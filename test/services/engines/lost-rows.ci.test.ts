/** A database that loses confirmed writes under a running region, as Redis does in a failover without `wait`. */
import { execFileSync } from 'node:child_process'
import { openRegion } from 'sojourn'
import { expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { hasService, startService } from '#support/services/services.js'

it.runIf(await hasService('redis'))('a row that the database has lost is not taken for corruption', async () => {
  await using redis = await startService('redis', '--enable-debug-command', 'local')
  const command = (...words: string[]) => execFileSync('redis-cli', ['-u', redis.url, ...words])
  const open = () => openRegion({ region: 'eu', location: redis.url, secret: SECRET, shards: 1 })
  await using first = await open()
  const { id } = await first.create({ n: 1 })
  await first.close()
  command('save')
  await using second = await open()
  await second.update(id, { n: 2 })
  await second.close()

  await using third = await open()
  const faults = new Set<string>()
  third.on('fault', ({ code }) => faults.add(code))
  command('debug', 'reload', 'nosave')
  expect((await third.get(id))?.data).toEqual({ n: 1 })
  expect([...faults]).toEqual(['STORE_FENCED'])
})
