import { join } from 'node:path'
import type { Row } from '@sojourn/core/internal'
import { fillRegion, hostRegion, openRegion } from '@sojourn/region'
import { expect, it } from 'vitest'
// Internal module: the copy behind `sojourn backup`.
import { WholeRegion } from '../../packages/server/src/shards/whole-region.js'
import { temporary } from '../support/replica.js'
import { until } from '../support/until.js'

const SHARDS = 4

const openServer = async (location: string) => {
  const region = await hostRegion(
    { region: 'eu', location, shards: SHARDS },
    { answer: (request) => whole.answer(request) },
  )
  const whole: WholeRegion<Record<string, never>> = new WholeRegion(region, {})
  return { region, whole }
}

it('[BACKUP-2] a copy of the region is whole although a shard moves while it is copied', async () => {
  const directory = await temporary()
  const first = await openServer(join(directory, 'data'))
  // So many that each shard is copied in several parts.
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
  expect(second.region.replicas.size).toBe(SHARDS)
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
