/** The order in which an overloaded app runs requests whose clients have gone. */
import { blameClockOf, systemClock } from '@sojourn/core/internal'
import { openRegion } from 'sojourn'
import { sessionHandler } from 'sojourn/fetch'
import { expect, it, vi } from 'vitest'
import { temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

it('in an overloaded app, a cancelled request keeps its place before later writes', async () => {
  const clock = { ...systemClock }
  const options = { region: 'eu', location: await temporary(), expectEmpty: true, ports: { clock } }
  await using sessions = await openRegion(options)
  // Reads are paced only if another process depends on this one.
  await using _other = await openRegion({ ...options, processes: { runsShards: false } })
  await until(() => sessions.status().processes.length === 2, 'the second process')
  const headers = { cookie: `__Host-sid=${(await sessions.create({})).id}` }
  const order: string[] = []
  const app = sessionHandler({ sessions }, ({ method }) => {
    order.push(method)
    return new Response()
  })
  const send = (method: string, signal: AbortSignal | null = null) =>
    app(new Request('https://shop.test', { method, headers, signal }))

  vi.spyOn(blameClockOf(clock), 'msSinceBlock', 'get').mockReturnValue(0)
  const cancelled = ['GET', 'POST', 'HEAD', 'DELETE'].map((method) => send(method, AbortSignal.abort()))
  await Promise.all([...cancelled, send('PUT')])
  expect(order).toEqual(['GET', 'POST', 'HEAD', 'DELETE', 'PUT'])
})
