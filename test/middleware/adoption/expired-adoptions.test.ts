/** Adopted sessions, long after they have expired. */
import { sleep } from '@sojourn/core/internal'
import { SojournStore } from '@sojourn/middleware/express'
import { expect, it } from 'vitest'
import { steppedClock } from '#support/regions/region.js'
import { openRegions } from '#support/simulation/virtual-regions.js'

it.each([
  ['its idle timeout', null, { idleTimeout: '2s' }],
  ['a maximum lifetime that is shorter than its cookie', 3_600_000, { idleTimeout: '2s', maxLifetime: '3s' }],
] as const)('a session is not adopted again after %s', async (_, originalMaxAge, session) => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu'], { ports: { clock }, session, purgeGrace: '1s' })
  const adoptFrom = { get: async () => ({ cookie: { originalMaxAge }, user: 'ada' }) }
  const store = new SojournStore({ sessions: regions.eu, adoptFrom, clock })
  expect(await store.get('adopted')).toMatchObject({ user: 'ada' })
  await regions.eu.create({}, { id: 'purged' })
  await sleep(clock, 12_000, true)
  await expect(regions.eu.create({}, { id: 'purged' })).resolves.toBeDefined()
  expect(await store.get('adopted')).toBeNull()
})
