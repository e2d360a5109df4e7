/** `isolate()` over real sockets, where a connection takes time to close. */
import { expect, it } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { until } from '#support/until.js'

it('an isolated region ignores a write that arrives while its link is still closing', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { eu, us } = regions
  const { id } = await eu.create({ n: 0 })
  await regions.settled()
  regions.stall('eu', 'us')
  await us.update(id, { n: 1 })
  eu.isolate()
  regions.flow('eu', 'us')
  await until(() => eu.status().links.us!.state === 'down', 'the link to be closed')
  expect((await eu.get(id))!.data).toEqual({ n: 0 })
  eu.rejoin()
  await regions.settled()
  expect((await eu.get(id))!.data).toEqual({ n: 1 })
})
