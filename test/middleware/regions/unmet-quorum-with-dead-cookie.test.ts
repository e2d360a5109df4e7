/** The calls behind the middleware's quorums and dead cookies, which must also work through a region and the clients. */
import { sessionHandler } from 'sojourn/fetch'
import { expect, it } from 'vitest'
import { openRegions } from '#support/regions/region.js'

it('a save that misses its quorum is stored, and its session replaces a dead cookie', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { id } = await regions.eu.create({})
  await regions.eu.end(id, { reason: 'revoked' })
  await regions.cut('eu', 'us')
  const handle = sessionHandler({ sessions: regions.eu, cookie: {} }, async (_, session) => {
    for (const step of [1, 2, 2]) {
      session.step = step
      await expect(session.save({ write: 'all', timeout: '5ms' })).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
    }
    return Response.json((await regions.eu.get(session.id))?.data)
  })
  const response = await handle(new Request('https://shop.test/', { headers: { cookie: `__Host-sid=${id}` } }))
  expect([await response.json(), response.headers.get('set-cookie')]).toEqual([
    { step: 2 },
    expect.stringMatching(/^__Host-sid=/),
  ])
})
