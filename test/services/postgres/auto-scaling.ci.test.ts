/** Follows docs/operations/auto-scaling.md in one region, with processes as its machines. */
import { describe, it } from 'vitest'
import { LoopbackNetwork } from '#support/machines/networks.js'
import { Platform, ScaledShop, withPostgres, withServers } from '#support/pages/scaled-shop.js'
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
