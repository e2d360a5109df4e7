/** Ways to reach a PostgreSQL server, and settings of a server that would lose sessions. */
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { connect as connectSecurely } from 'node:tls'
import { isSojournError } from '@sojourn/core/internal'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { connect, use } from '#support/services/postgres-region.js'
import { until } from '#support/until.js'
import { parseLocation } from '../../../packages/engines/src/postgres/location.js'
import { transportsOf } from '../../../packages/engines/src/postgres/tls.js'

const isInstalled = await hasPostgres()

describe.runIf(isInstalled)('the PostgreSQL engine', () => {
  let server: PostgresServer
  beforeAll(async () => {
    server = await PostgresServer.start()
  })
  afterAll(() => server?.[Symbol.asyncDispose]())

  it('the PostgreSQL engine connects over TLS and over a Unix socket', async () => {
    const certificate = encodeURIComponent(`${server.directory}/root.crt`)
    const host = `localhost:${server.port}`
    expect(await use(server.url)).toBe(1)
    expect(await use(server.at({ host, search: `?sslmode=verify-full&sslrootcert=${certificate}` }))).toBe(2)
    expect(await use(server.at({ search: '?sslmode=require' }))).toBe(3)
    const socket = `?host=${encodeURIComponent(server.directory)}&port=${server.port}`
    expect(await use(`postgres://postgres:${encodeURIComponent(server.password)}@/postgres${socket}`)).toBe(4)
    // The certificate is trusted, but names another host.
    const other = server.at({ search: `?sslmode=verify-full&sslrootcert=${certificate}` })
    await expect(connect(other)).rejects.toThrow(/certificate/)
    expect(await use(other.replace('verify-full', 'verify-ca'))).toBe(5)
  })

  it('the engine checks the certificate against the IP address, even if the driver does not pass it to TLS', async () => {
    const search = `?sslmode=verify-full&sslrootcert=${encodeURIComponent(`${server.directory}/root.crt`)}`
    const [options] = transportsOf(parseLocation(server.at({ search })), '127.0.0.1')
    const socket = createConnection(Number(server.port), '127.0.0.1')
    onTestFinished(() => void socket.destroy())
    // PostgreSQL's SSLRequest message.
    socket.write(Buffer.from('0000000804d2162f', 'hex'))
    await once(socket, 'data')
    await expect(once(connectSecurely({ socket, ...options }), 'secureConnect')).rejects.toThrow('IP: 127.0.0.1')
  })

  it('the PostgreSQL engine keeps each region in its own schema, and creates the schema if the role is allowed to', async () => {
    await server.execute(
      `create role app login password '${server.password}'`,
      'create schema "Its ""own"" one" authorization app',
    )
    const schema = (name: string) => ({ search: `?schema=${encodeURIComponent(name)}` })
    expect(await use(server.at(schema('new')))).toBe(1)
    expect(await use(server.at({ username: 'app', ...schema('Its "own" one') }))).toBe(1)
    await expect(connect(server.at({ username: 'app', ...schema('newer') }))).rejects.toThrow(/lacks a right/)
  })

  it('the PostgreSQL engine works with a single connection per process', async () => {
    await server.execute(
      `create role small login password '${server.password}' connection limit 1`,
      'create schema small authorization small',
    )
    expect(await use(server.at({ username: 'small', search: '?schema=small' }))).toBe(1)
  })

  it('the PostgreSQL engine releases a shard that failed to open', async () => {
    const location = server.at({ search: '?prefix=broken_' })
    const [a, b] = [await connect(location, 'a'), await connect(location, 'b')]
    await server.execute('alter table broken_journal rename to away')
    await expect(a.open(0)).rejects.toThrow(/broken_journal/)
    await server.execute('alter table away rename to broken_journal')
    expect((await a.renew()).owners[0]).toBeUndefined()
    await (await b.open(0))!.close()
    await Promise.all([a.close(), b.close()])
  })

  it('the engine finds the journal heads without index scans, even after VACUUM FULL has moved their rows', async () => {
    const region = await connect(server.at({ search: '?prefix=hint_&application_name=hint' }))
    const shards = [(await region.open(0))!, (await region.open(1))!]
    const append = (some: typeof shards) =>
      Promise.all(some.map(({ journal }) => journal.append(journal.head, Buffer.from('entry'))))
    for (let round = 0; round < 100; round++) {
      if (round === 50) await server.execute('vacuum full hint_heads')
      await append(shards.slice(round % 2))
    }
    await region.close()
    const scans = "select idx_scan from pg_stat_user_tables where relname = 'hint_heads' and n_tup_upd >= 150"
    expect(Number(await until(() => server.query(scans), 'the statistics'))).toBeLessThan(25)
    expect(await server.query('select count(*) from hint_journal group by shard order by shard')).toBe('50\n100')
  })

  it('the PostgreSQL engine spreads a region over several locations, and rejects them in another order', async () => {
    const both = ['one', 'two'].map((schema) => server.at({ search: `?schema=${schema}` }))
    const [a, b] = [await connect(both.join(','), 'a'), await connect(both.join(','), 'b')]
    expect(a.shards).toBe(4)
    const opened = await Promise.all([a.open(0), b.open(1), a.open(2), b.open(3)])
    for (const [shard, storage] of opened.entries())
      for (let count = 0; count <= shard; count++) await storage!.journal.append(count, Buffer.from('entry'))
    const { members, owners } = await b.renew()
    expect((await a.renew()).members.map(({ id }) => id)).toEqual(['a', 'b'])
    expect([members.at(-1)!.id, ...owners.map((owner) => owner!.id)]).toEqual(['b', 'a', 'b', 'a', 'b'])
    for (const storage of opened) await storage!.close()
    await Promise.all([a.close(), b.close()])
    await expect(connect(both.toReversed().join(','))).rejects.toThrow(/created as 2 of 2/)
    await expect(connect(both[0]!)).rejects.toThrow(/created as 1 of 2/)
  })

  it('the PostgreSQL engine keeps a confirmed entry through a crash, even if the server has synchronous_commit=off', async () => {
    await using careless = await PostgresServer.start('-c synchronous_commit=off -c wal_writer_delay=10000')
    const region = await connect(careless.url)
    const shard = (await region.open(0))!
    await shard.journal.append(0, Buffer.from('entry'))
    await careless.run('crash')
    await careless.run('start')
    // The same storage object reconnects.
    await shard.journal.append(1, Buffer.from('next'))
    await shard.close()
    await region.close()
    expect(await use(careless.url)).toBe(3)
  })

  it('the PostgreSQL engine refuses a server with fsync=off', async () => {
    await using careless = await PostgresServer.start('-c fsync=off')
    const error: unknown = await connect(careless.url).catch((reason: unknown) => reason)
    expect(isSojournError(error, 'STORE_FAILED')).toBe(true)
    expect(String(error)).toMatch(/fsync=off.*lose.*Set fsync=on/)
  })
})
