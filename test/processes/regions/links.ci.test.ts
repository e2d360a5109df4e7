/** Links of processes that share a port, and can be killed. */
import type { RegionOptions, RegionStatus } from '@sojourn/region'
import { afterEach, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { startMember } from '#support/processes/region-member.js'
import { SECRET } from '#support/regions/regions.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

it('[PROC-1] majority calls succeed after the process that listens for links was killed', async () => {
  const ports = { eu: await freePort(), us: await freePort() }
  const start = async (region: 'eu' | 'us', peer: 'eu' | 'us') => {
    const options: RegionOptions = {
      region,
      location: await temporary(),
      shards: 4,
      listen: { port: ports[region] },
      secret: SECRET,
      peers: { [peer]: `ws://127.0.0.1:${ports[peer]}` },
      consistency: { read: 'majority', write: 'majority', timeout: '60s' },
      processes: { timeout: '60s' },
    }
    return [opened.add(await startMember(options)), opened.add(await startMember(options))] as const
  }
  const [first, second] = await start('eu', 'us')
  const [, other] = await start('us', 'eu')
  // A majority read fails while the other region hands a shard over (QUO-1), so wait until `us` has balanced its
  // shards.
  const runs = async () => (await other.call<RegionStatus>('status')).shards.filter(({ replica }) => replica).length
  await until(async () => (await runs()) === 2, 'two shards in each process of us')
  const ids = await Promise.all(
    Array.from({ length: 16 }, async (_, n) => (await (n % 2 ? first : second).call('create', { n: 0 })).id),
  )
  await first.close()
  for (const at of [second, other])
    await Promise.all(ids.map(async (id) => expect((await at.call('increment', id, '/n')).data.n).toBeGreaterThan(0)))
  for (const id of ids) expect((await second.call('get', id)).data).toEqual({ n: 2 })
})
