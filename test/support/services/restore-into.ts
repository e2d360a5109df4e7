/** Restoring a backup into a database. */
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { openRegion } from '@sojourn/region'
import { expect } from 'vitest'
import { sojourn } from '../processes/sojourn-process.js'
import { codeOf } from '../refusal.js'
import { SECRET } from '../regions/region.js'
import { temporary } from '../regions/replica.js'
import { openServers, type Server, TOKENS } from '../regions/servers.js'
import { until } from '../until.js'

const clientOf = (server: Server) => connect({ url: server.url('clients'), token: TOKENS.write })

/** No client may be let in before the peers have reported what ended since the backup. */
export const restoreInto = async (location: string): Promise<void> => {
  await using servers = await openServers(['eu', 'us'], { options: { flags: { shards: '4' } } })
  const client = await clientOf(servers.get('us'))
  const sessions = await Promise.all(Array.from({ length: 20 }, (_, n) => client.create({ n })))
  const before = await clientOf(servers.get('eu'))
  await until(async () => (await before.count()) === sessions.length, 'eu to have all sessions')
  await before.close()
  const file = join(await temporary(), 'eu.backup')
  const env = { SOJOURN_ADMIN_URL: servers.get('eu').url('admin'), SOJOURN_TOKEN: TOKENS.admin }
  expect(await sojourn(['backup', file], env)).toMatchObject({ code: 0 })
  await servers.stop('eu')
  const [ended, kept] = [sessions.slice(0, 10), sessions.slice(10)]
  for (const { id } of ended) await client.end(id)
  await client.close()

  const restore = () => sojourn(['restore', file], { SOJOURN_LOCATION: location })
  expect(await restore()).toMatchObject({ code: 0, stdout: expect.stringMatching(/^the database: \d+ rows of "eu"/) })
  expect(await restore()).toMatchObject({ code: 2, stderr: expect.stringMatching(/contains a region already/) })
  const embedded = openRegion({ region: 'eu', location, secret: SECRET })
  expect(await codeOf(embedded)).toMatchObject({ code: 'INVALID_OPTION', option: 'location' })

  servers.link('us').cut()
  const options = {
    flags: { 'processes.host': '127.0.0.1', 'processes.lease': '15s' },
    env: { SOJOURN_LOCATION: location },
  }
  const eu = await servers.start('eu', options)
  expect(eu.status().reasons).toEqual(['restored from a backup, and "us" has not reported what ended since'])
  servers.link('us').heal()
  await until(() => eu.status().listeners.clients, 'clients to be let in')
  const home = await clientOf(eu)
  for (const { id } of ended) expect(await home.get(id)).toBeUndefined()
  for (const { id, data } of kept) expect((await home.get(id))?.data).toEqual(data)
  await home.close()

  // Others need not wait any more.
  await using other = await openRegion({
    ...{ region: 'eu', location, secret: SECRET },
    processes: { host: '127.0.0.1', lease: '15s', timeout: '1m' },
  })
  expect((await other.get(kept[0]!.id))?.data).toEqual(kept[0]!.data)
  expect(await restore()).toMatchObject({ code: 2, stderr: expect.stringMatching(/is running/) })
}
