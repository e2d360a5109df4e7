/** Follows docs/operations/auto-scaling.md in one region, with processes as its machines. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LoopbackNetwork } from '#support/machines/networks.js'
import { Platform, ScaledShop, withPostgres, withServers } from '#support/pages/scaled-shop.js'
import { ShopInstance } from '#support/pages/shop-instance.js'
import { hasPostgres } from '#support/services/postgres.js'

const REGIONS = ['eu']
const canStartPostgres = await hasPostgres()

describe('[README-1] an app is scaled out, replaced, crashed and scaled in, and no healthy machine fails a request', () => {
  it('with servers, every confirmed login, write and logout holds', async () => {
    const platform = await Platform.create(new LoopbackNetwork())
    const shop = await ScaledShop.open(platform, await withServers(platform), REGIONS)
    await shop.scaleAndReplace()
    await shop.expectLedger()
  })

  it.runIf(canStartPostgres)('with PostgreSQL, every confirmed login, write and logout holds', async () => {
    const platform = await Platform.create(new LoopbackNetwork())
    const shop = await ScaledShop.open(platform, await withPostgres(platform, REGIONS), REGIONS)
    await shop.scaleAndReplace()
    await shop.expectLedger()
  })
})

it('[README-1] the app with servers outlasts a repeated SIGINT or SIGTERM, serves on, and exits by itself', async () => {
  const platform = await Platform.create(new LoopbackNetwork())
  const { app, envOf } = await withServers(platform)
  // Fly.io kills an app five seconds after its signal.
  expect(Number(/sessions\.close\(\)\), (\d+)/.exec(app)![1])).toBeLessThan(4_000)
  // The test ends that time itself, so that a busy machine cannot miss it.
  const untimed = app.replace(
    /setTimeout\((.*), \d+\)/,
    "app.post('/time-is-up', (_, res) => res.json({}).on('close', $1))",
  )
  await writeFile(join(platform.folder, 'app.mjs'), untimed)

  const stopTwiceWith = async (signal: NodeJS.Signals) => {
    const { port, env } = await platform.network.addHost()
    const instance = new ShopInstance(signal, platform.folder, port, { ...platform.env, ...envOf('eu'), ...env })
    onTestFinished(() => instance.kill())
    await instance.healthy()
    const ada = { user: 'ada', cookie: (await instance.send('/login', { user: 'ada', cookie: '' })).cookie }
    // The system merges a signal with one that is still pending, so a request separates the two.
    const exits = []
    for (const item of ['tea', 'jam']) {
      exits.push(instance.stop(signal))
      expect((await instance.send(`/cart/${item}`, ada)).cart).toContain(item)
    }
    await instance.send('/time-is-up', ada)
    expect(await Promise.all(exits), instance.printed).toEqual([0, 0])
  }
  await Promise.all([stopTwiceWith('SIGINT'), stopTwiceWith('SIGTERM')])
})
