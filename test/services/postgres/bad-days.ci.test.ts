/** Regions on a PostgreSQL server that is away, or whose tables are not those that the region left. */
import { systemClock, systemRandom } from '@sojourn/core/internal'
import { engine } from '@sojourn/engines/postgres'
import { hostRegion, openRegion, type RegionHost } from '@sojourn/region'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { SECRET } from '#support/regions/regions.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { until } from '#support/until.js'
import { openProxy } from '../../nemesis/src/proxy.js'

const TABLES = ['region', 'members', 'leases', 'heads', 'journal', 'rows', 'notes']

describe.skipIf(!(await hasPostgres()))('a region on PostgreSQL', () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await PostgresServer.start()
  })
  afterAll(() => server[Symbol.asyncDispose]())

  const at = (prefix: string, host = `127.0.0.1:${server.port}`) => server.at({ host, search: `?prefix=${prefix}_` })
  const open = (location: string, host: RegionHost = { notice() {} }) =>
    hostRegion({ region: 'eu', location, secret: SECRET, shards: 8, processes: { host: '127.0.0.1' } }, host)
  const fill = async (prefix: string) => {
    await using region = await open(at(prefix))
    return (await region.create({})).id
  }
  const proxied = async (prefix: string) => {
    const proxy = await openProxy({ host: '127.0.0.1', port: server.port })
    onTestFinished(() => proxy.close())
    return { proxy, location: at(prefix, new URL(proxy.url).host) }
  }

  it('starts although another connection holds a lock for longer than `lock_timeout`', async () => {
    const id = await fill('locked')
    const other = new pg.Client({ connectionString: server.url })
    await other.connect()
    onTestFinished(() => other.end())
    await other.query('begin; lock table locked_region')
    const opening = open(`${at('locked')}&options=${encodeURIComponent('-c lock_timeout=50')}`)
    const waiters = new Set<number>()
    const hasRetried = async () => {
      for (const { pid } of (await other.query('select pid from pg_locks where not granted')).rows) waiters.add(pid)
      return waiters.size > 1
    }
    await Promise.race([opening, until(hasRetried, 'a second attempt')])
    await other.query('commit')
    await using region = await opening
    expect(await region.get(id)).toBeDefined()
  })

  it('starts empty in tables without rows', async () => {
    const id = await fill('bare')
    await server.execute(...TABLES.map((table) => `truncate bare_${table}`))
    await using region = await open(at('bare'))
    expect(await region.get(id)).toBeUndefined()
    expect(await region.get((await region.create({})).id)).toBeDefined()
  })

  it('starts anew if its tables are emptied while it runs, and refills from its peer', async () => {
    const port = await freePort()
    const options = { secret: SECRET, shards: 2, processes: { host: '127.0.0.1' } }
    const listen = { host: '127.0.0.1', port }
    await using us = await openRegion({ ...options, region: 'us', location: at('peer'), listen, peers: { eu: null } })
    const inEu = { ...options, region: 'eu', location: at('emptied'), peers: { us: `ws://127.0.0.1:${port}` } }
    await using eu = await openRegion(inEu)
    await using second = await openRegion(inEu)
    const faults: string[] = []
    for (const region of [eu, second]) region.on('fault', ({ message }) => faults.push(message))
    const [kept, ended] = [await eu.create({ n: 1 }), await eu.create({})]
    await until(async () => (await us.count()) === 2, 'the peer')
    await eu.end(ended.id, { write: 'all', timeout: '60s' })

    await server.execute(...TABLES.toSorted().map((table) => `truncate emptied_${table}`))
    await until(() => faults.some((text) => text.includes('were emptied')), 'the fault')
    const later = await second.create({ n: 2 })
    await until(async () => eu.health().isHealthy && (await eu.count()) === 2 && (await us.count()) === 2, 'the refill')
    const found = await Promise.all([kept, ended, later].map(({ id }) => eu.get(id)))
    expect(found.map((session) => session?.data)).toEqual([{ n: 1 }, undefined, { n: 2 }])
  })

  it('keeps the default privileges of a backup role, but not those of PUBLIC and the web', async () => {
    await server.execute(
      'create role backup; create role anon; create schema granted',
      'alter default privileges in schema granted grant select on tables to backup, anon, public',
    )
    await (await open(server.at({ search: '?schema=granted' }))).close()
    const readableBy = (role: string) =>
      server.query(`select count(*) from pg_class where relkind = 'r' and relnamespace = 'granted'::regnamespace
        and has_table_privilege('${role}', oid, 'select')`)
    expect([await readableBy('backup'), await readableBy('anon')]).toEqual([`${TABLES.length}`, '0'])
  })

  it('opens a whole copy of its tables, and tables from before they had an origin', async () => {
    const id = await fill('whole')
    await server.execute(
      ...TABLES.map((table) => `create table copy_${table} (like whole_${table} including all)`),
      ...TABLES.map((table) => `insert into copy_${table} table whole_${table}`),
      "delete from whole_rows where shard < 0; delete from whole_notes where name = 'tables'",
    )
    for (const prefix of ['copy', 'whole']) {
      await using region = await open(at(prefix))
      expect(await region.get(id)).toBeDefined()
    }
  })

  it.each([
    ['the rows of another region', 'rows', 'insert into rows_rows table other_rows on conflict do nothing'],
    ['a journal beyond its end', 'tail', "insert into tail_journal values (0, 99, '')"],
    ['no description', 'nameless', 'truncate nameless_region'],
    ['no ends of their logs', 'headless', 'truncate headless_heads'],
  ])('refuses tables with %s, and names the remedy', async (_, prefix, sql) => {
    await Promise.all([fill('other'), fill(prefix)])
    await server.execute(sql)
    await expect(open(at(prefix))).rejects.toThrow(/^STORE_CORRUPT: .* do not belong together.* drop these tables/)
  })

  it('regains an expired lease, unless another process has opened the shard since', async () => {
    const connect = async (id: string) => {
      const options = { region: 'eu', member: { id, address: '' }, shards: 2, leaseMs: 1 }
      const storage = await engine.connect(at('regain'), { ...options, clock: systemClock, random: systemRandom })
      onTestFinished(() => storage.close())
      return storage
    }
    const [owner, other] = [await connect('owner'), await connect('other')]
    for (const shard of [0, 1]) await owner.open(shard)
    await (await until(() => other.open(1), 'the expired lease')).close()
    const { owners, leaseMs } = await owner.renew(600_000)
    expect([owners.map((member) => member?.id), leaseMs]).toEqual([['owner', undefined], 600_000])
    // A shorter renewal, which may be a delayed one, leaves the longer lease.
    await owner.renew(1)
    expect(await other.open(0)).toBeUndefined()
  })

  it('waits for a database that starts late, and says so', async () => {
    const { proxy, location } = await proxied('late')
    const notices: string[] = []
    proxy.cut()
    await using region = await open(location, { notice: (text) => notices.push(text) && proxy.heal() })
    expect(notices[0]).toMatch(/waiting for the database.*PostgreSQL at/)
    expect(region.health()).toEqual({ isHealthy: true })
  })

  it('closes within 20 seconds while the database is silent', async () => {
    const { proxy, location } = await proxied('silent')
    const region = await open(location)
    await Promise.all(Array.from({ length: 32 }, () => region.create({})))
    proxy.stall()
    const from = systemClock.monotonic()
    const write = expect(region.create({})).rejects.toMatchObject({ code: 'UNAVAILABLE', mayHaveApplied: true })
    await region.close()
    expect(systemClock.monotonic() - from).toBeLessThan(20_000)
    await write
  })
})
