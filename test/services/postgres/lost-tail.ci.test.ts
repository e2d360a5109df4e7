/** Regions on a PostgreSQL server that fails over, or loses its last writes. */
import { type SharedStorage, systemClock, systemRandom } from '@sojourn/core/internal'
import { engine } from '@sojourn/engines/postgres'
import { expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openRegions } from '#support/regions/region.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { until } from '#support/until.js'

const isInstalled = await hasPostgres()

it.skipIf(!isInstalled)(
  '[PROC-4] after a failover, no process opens a shard until all leases from the previous primary have expired',
  async () => {
    await using server = await PostgresServer.start()
    const location = await server.run('standby')
    const connect = (id: string) => {
      const ports = { clock: systemClock, random: systemRandom }
      return engine.connect(location, {
        region: 'eu',
        member: { id, address: '' },
        shards: 2,
        leaseMs: 2_000,
        ...ports,
      })
    }
    const [owner, other] = [await connect('owner'), await connect('other')]
    expect(await owner.open(0)).toBeDefined()
    await server.run('promote')
    const promotedAt = systemClock.monotonic()
    await until(() => other.open(1), 'the free shard')
    expect(systemClock.monotonic() - promotedAt).toBeGreaterThan(2_000)
    await Promise.all([owner.close(), other.close()])
  },
)

it.skipIf(!isInstalled)(
  '[STORE-10] a region recovers the writes that PostgreSQL lost from its peer when it reopens',
  async () => {
    await using server = await PostgresServer.start()
    const member = { id: 'alone', address: '' }
    const options = { region: 'eu', member, shards: 1, leaseMs: 2_000, clock: systemClock, random: systemRandom }
    const shared: SharedStorage = await engine.connect(server.url, options)
    const storage = { open: () => until(() => shared.open(0), 'the lease of the shard') }
    {
      await using regions = await openRegions(['eu', 'us'], { each: { eu: { ports: { storage } } } })
      const { id } = await regions.eu.create<{ [name: string]: number }>({ n: 1 })
      const ended = await regions.eu.create({ n: 2 })
      await regions.settled()

      await server.run('save')
      await regions.eu.update(id, { lost: 1 })
      await regions.eu.end(ended.id)
      await regions.us.update(id, { us: 1 })
      const created = await regions.eu.create({ n: 3 })
      await regions.settled()
      await server.run('restore')

      expect(await codeOf(regions.eu.update(id, { n: 10 }))).toMatchObject({ code: 'STORE_FENCED' })
      await regions.reopen('eu')
      await regions.settled()
      for (const replica of regions.all) {
        expect((await replica.get(id))?.data).toEqual({ n: 1, lost: 1, us: 1 })
        expect(await replica.get(ended.id)).toBeUndefined()
        expect((await replica.get(created.id))?.data).toEqual({ n: 3 })
      }
    }
    await shared.close()
  },
)
