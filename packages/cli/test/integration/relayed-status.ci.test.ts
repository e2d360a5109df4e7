/** `sojourn status --check` and the metrics of three apps, of which two are linked only through the third. */
import { join } from 'node:path'
import { openRegion, type RegionOptions } from '@sojourn/region'
import { registerMetrics } from '@sojourn/region/admin'
import { AttachedRegion } from '@sojourn/server'
import { Registry } from 'prom-client'
import { afterEach, expect, it } from 'vitest'
import { commandHere } from '#support/processes/command-here.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close().then(closeOpened))

it('a relayed peer passes the check and counts as up, until the relay ends', async () => {
  const folder = await temporary()
  const listen = { host: '127.0.0.1', port: 0 }
  const open = async (region: string, peers: RegionOptions['peers']) =>
    opened.add(await openRegion({ region, location: join(folder, region), secret: SECRET, shards: 2, listen, peers }))
  const eu = await open('eu', { us: null, sa: null })
  const hub = `ws://127.0.0.1:${eu.address!.port}`
  const us = await open('us', { eu: hub, sa: null })
  const sa = await open('sa', { eu: hub, us: null })
  const location = join(folder, 'us')
  const check = (...flags: string[]) => commandHere(['status', '--check', '--location', location, ...flags])
  const registry = new Registry()
  registerMetrics(us, registry)
  const hasMetric = async (name: string, value: number) =>
    (await registry.metrics()).includes(`sojourn_link_${name}{peer="sa",region="us"} ${value}`)

  await until(() => us.health().isHealthy, 'us to be healthy')
  await until(async () => (await check()).code === 0, 'the check to pass')
  expect((await check()).stdout).toMatch(/us → sa +relayed through eu/)
  expect(JSON.parse((await check('--json')).stdout).regions.us.replica.links.sa.state).toBe('relayed')
  expect([await hasMetric('up', 1), await hasMetric('relayed', 1), await hasMetric('stalled', 0)]).not.toContain(false)
  // The state travels as `down`, as it does in the previous release.
  const attachment = { attachTo: { location }, showData: [], otherRegions: () => [], onError() {} }
  const { handlers } = opened.add(await AttachedRegion.attach(attachment))
  expect((await handlers.status({}, undefined as never)).replica.links.sa).toMatchObject({ state: 'down', via: 'eu' })

  await sa.close()
  await until(() => hasMetric('up', 0), 'the relay to end')
  expect(await check()).toMatchObject({ code: 1, stderr: expect.stringContaining('the link us → sa is down') })
  expect(await check('--watch')).toMatchObject({ code: 2 })
})
