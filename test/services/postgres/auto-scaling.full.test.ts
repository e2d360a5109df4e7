/** Follows docs/operations/auto-scaling.md in two regions. Each machine is a network namespace with its own address. */
import { describe, expect, it } from 'vitest'
import { hasNamespaces, NamespaceNetwork } from '#support/machines/networks.js'
import { Platform, ScaledShop, withPostgres, withServers } from '#support/pages/scaled-shop.js'
import { output } from '#support/processes/program.js'
import { hasPostgres } from '#support/services/postgres.js'

const REGIONS = ['eu', 'us']
const canMakeNamespaces = await hasNamespaces()
const canStartPostgres = await hasPostgres()

describe.runIf(canMakeNamespaces)(
  '[README-1] two regions are scaled out, replaced, crashed and scaled in, and no healthy machine fails a request',
  { timeout: 600_000 },
  () => {
    it('[TLS-9] with servers, every confirmed login, write and logout holds, also after a lost disk', async () => {
      const platform = await Platform.create(await NamespaceNetwork.create())
      const setUp = await withServers(platform)
      const shop = await ScaledShop.open(platform, setUp, REGIONS)
      await shop.scaleAndReplace()
      const eu = setUp.servers[0]!
      await shop.step('the loss of a server and its disk', () => eu.loseDisk())
      await shop.step('its return', () => eu.start())
      await shop.expectLedger()
      for (const { log } of setUp.servers) expect(log).not.toMatch(/without TLS|handshake failed/)
    })

    it.runIf(canStartPostgres)('with PostgreSQL, every confirmed login, write and logout holds', async () => {
      const platform = await Platform.create(await NamespaceNetwork.create())
      const shop = await ScaledShop.open(platform, await withPostgres(platform, REGIONS), REGIONS)
      await shop.scaleAndReplace()
      await shop.expectLedger()
    })
  },
)

it.runIf(canMakeNamespaces)('a server warns once that a caller on another machine has come without TLS', async () => {
  const platform = await Platform.create(await NamespaceNetwork.create())
  const { servers, envOf } = await withServers(platform)
  const [program, ...args] = (await platform.network.addHost()).launcher
  const url = envOf('eu').SOJOURN_URLS.split(',')[0]!.replace('ws:', 'http:')
  const script = `await fetch('${url}'); await fetch('${url}')`
  await output(program!, [...args, process.execPath, '--eval', script], { env: platform.env })
  await servers[0]!.stop()
  expect(servers[0]!.log.match(/caller on another machine without TLS/g)).toHaveLength(1)
})
