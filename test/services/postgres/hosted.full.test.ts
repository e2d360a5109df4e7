/** PostgreSQL as hosting providers run it: with TLS, poolers, default privileges, rotated passwords and standbys. */
import { execFileSync } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { archiveSink } from '@sojourn/events'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { startServerProcess } from '#support/processes/sojourn-process.js'
import { SECRET } from '#support/regions/region.js'
import { endOn } from '#support/services/archive-cases.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { connect, use } from '#support/services/postgres-region.js'
import { hasService, startService } from '#support/services/services.js'
import { opened } from '#support/services/sinks.js'
import { until } from '#support/until.js'

const isInstalled = await hasPostgres()
const hasPooler = isInstalled && (await hasService('pgbouncer'))

describe.runIf(isInstalled)('hosted PostgreSQL', () => {
  let server: PostgresServer
  beforeAll(async () => {
    // Neon reports fsync=off, although its commits are durable.
    server = await PostgresServer.start('-c fsync=off -c neon.timeline_id=0123 -c ssl_max_protocol_version=TLSv1.2')
    const hba = join(server.directory, 'primary/pg_hba.conf')
    const rules = ['hostssl all plain all reject', 'hostnossl all secure all reject', 'host all clear all password']
    const others = ['host all trusted all trust', 'host all all all scram-sha-256', 'local all all scram-sha-256']
    await writeFile(hba, [...rules, ...others].join('\n'))
    const roles = ['plain', 'secure', 'clear', 'trusted', 'rotated', 'served', 'archived']
    await server.execute(
      ...roles.map((role) => `create role ${role} login superuser password '${server.password}'`),
      'select pg_reload_conf()',
    )
  })
  afterAll(() => server?.[Symbol.asyncDispose]())

  const disconnect = (role: string) =>
    server.execute(`select pg_terminate_backend(pid) from pg_stat_activity where usename = '${role}'`)

  it.each([
    ['', '', 'secure', true],
    ['', '', 'plain', true],
    ['sslmode=allow', '', 'secure', true],
    ['sslmode=disable', 'require', 'plain', true],
    ['sslmode=disable', '', 'secure', false],
    ['', 'no-verify', 'secure', true],
    ['', 'require', 'plain', false],
    ['', 'verify-full', 'postgres', false],
    ['ssl=true', '', 'plain', false],
    ['sslrootcert=ROOT', '', 'secure', true],
    ['sslrootcert=ROOT', '', 'plain', false],
    ['sslmode=require&channel_binding=require', '', 'secure', true],
    ['sslmode=require&channel_binding=require', '', 'clear', false],
    ['sslmode=disable&channel_binding=require', '', 'plain', false],
    ['requiressl=1', '', 'plain', false],
    ['require_auth=scram-sha-256', '', 'secure', true],
    ['require_auth=scram-sha-256', '', 'clear', false],
    ['require_auth=scram-sha-256', '', 'trusted', false],
    ['require_auth=!none', '', 'clear', true],
    ['require_auth=none', '', 'trusted', true],
    ['require_auth=none', '', 'postgres', false],
  ])(
    'the engine applies the TLS mode of the URL or the environment: ?%s with PGSSLMODE=%s as the role %s connects: %s',
    async (query, variable, username, isAdmitted) => {
      vi.stubEnv('PGSSLMODE', variable)
      onTestFinished(() => void vi.unstubAllEnvs())
      const search = query.replace('ROOT', encodeURIComponent(`${server.directory}/root.crt`))
      const using = use(server.at({ username, search }))
      if (isAdmitted) await using
      else await expect(using).rejects.toThrow(/pg_hba|certificate|not bound|login method/)
    },
  )

  it('the PostgreSQL engine refuses a server whose TLS version is below ssl_min_protocol_version', async () => {
    const from = (version: string) => use(server.at({ search: `sslmode=require&ssl_min_protocol_version=${version}` }))
    await from('TLSv1.2')
    await expect(from('TLSv1.3')).rejects.toThrow(/protocol version/)
  })

  it('the PostgreSQL engine refuses a server whose certificate PGSSLCRL revokes', async () => {
    const { directory } = server
    await writeFile(join(directory, 'index'), '')
    await writeFile(join(directory, 'ca.cnf'), '[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\n')
    const authority = 'ca -config ca.cnf -cert root.crt -keyfile root.key -crldays 1 -gencrl -out revoked'
    const sign = (...more: string[]) =>
      execFileSync('openssl', [...authority.split(' '), ...more], { cwd: directory, stdio: 'pipe' })
    vi.stubEnv('PGSSLCRL', join(directory, 'revoked'))
    onTestFinished(() => void vi.unstubAllEnvs())
    const location = server.at({ search: `sslrootcert=${encodeURIComponent(join(directory, 'root.crt'))}` })
    sign()
    await use(location)
    sign('-revoke', 'primary/server.crt')
    sign()
    await expect(use(location)).rejects.toThrow(/revoked/)
  })

  it('the PostgreSQL engine fails at once if the sslrootcert file is missing', async () => {
    await expect(use(server.at({ search: 'sslrootcert=missing.crt' }))).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      message: expect.stringMatching(/sslrootcert.*ENOENT/),
    })
  })

  it('the PostgreSQL engine grants PUBLIC and the roles of the web no access to new tables, and leaves grants on existing tables alone', async () => {
    await server.execute(
      `create role "an'on"; create role authenticator in role "an'on"; create schema "it's $$"`,
      `alter default privileges in schema "it's $$" grant all on tables to "an'on", public`,
    )
    const to = server.at({ search: `schema=${encodeURIComponent("it's $$")}` })
    const readable = `select count(*) filter (where has_table_privilege('an''on', oid, 'select, update')), count(*)
      from pg_class where relkind = 'r' and relnamespace = '"it''s $$"'::regnamespace`
    await use(to)
    await opened(archiveSink({ to }))
    expect(await server.query(readable)).toBe('0|9')
    await server.execute(`grant select on all tables in schema "it's $$" to "an'on"`)
    await use(to)
    await opened(archiveSink({ to }))
    expect(await server.query(readable)).toBe('9|9')
  })

  it('the PostgreSQL engine calls the password function again when it reconnects', async () => {
    const passwords = [server.password]
    const password = async () => passwords.at(-1)!
    const region = await connect(server.at({ username: 'rotated', password: '' }), 'a', { password })
    await server.execute("alter role rotated password 'second'")
    passwords.push('second')
    await disconnect('rotated')
    expect((await region.renew()).members).toHaveLength(1)
    await region.close()
  })

  it('the archive calls its URL function again when it reconnects', async () => {
    let { password } = server
    const to = async () => server.at({ username: 'archived', password, search: 'prefix=rotated_' })
    const sink = await opened(archiveSink({ to }))
    password = 'second'
    await server.execute("alter role archived password 'second'")
    await (await opened(sink)).send([endOn(1, { subject: 'ada' })])
    expect(await server.query('select subject from rotated_archive')).toBe('ada')
  })

  it('the PostgreSQL engine reads locationFile again when it reconnects', async () => {
    const [file, config] = [join(server.directory, 'location'), join(server.directory, 'sojourn.yaml')]
    const keep = (password: string) =>
      writeFile(file, server.at({ username: 'served', password, search: 'prefix=served_' }), { mode: 0o600 })
    await keep(server.password)
    const listen = { host: '127.0.0.1', port: 0 }
    const settings = { region: 'eu', locationFile: file, shards: 1, links: listen, admin: listen, processes: listen }
    await writeFile(config, JSON.stringify(settings))
    const served = await startServerProcess(['-c', config], { SOJOURN_SECRET: SECRET })
    onTestFinished(async () => {
      served.kill('SIGKILL')
      await served.ended
    })
    await server.execute("alter role served password 'second'")
    await keep('second')
    const since = await server.query('select now()')
    await disconnect('served')
    const renewed = `select 1 from pg_stat_activity where usename = 'served' and backend_start > '${since}' and query <> ''`
    await until(() => server.query(renewed), 'a new connection')
  })

  it.runIf(hasPooler)(
    'the engine works through PgBouncer, and leaves no settings or prepared statements on the pooled connection',
    async () => {
      const login = `user=postgres password='${server.password}'`
      await using pooler = await startService('pgbouncer', `host=127.0.0.1 port=${server.port} ${login}`)
      await server.execute('create schema pooled', 'alter role postgres set synchronous_commit = off')
      onTestFinished(() => server.execute('alter role postgres reset all'))
      const state = `select name from pg_settings where source = 'session' and name <> 'application_name'
      union all select name from pg_prepared_statements`
      const to = `${pooler.url}?schema=pooled`
      const [a, b] = [await connect(to, 'a'), await connect(to, 'b')]
      await server.execute(
        "alter table pooled.sojourn_journal add commit text default current_setting('synchronous_commit')",
      )
      const shards = await Promise.all([a.open(0), a.open(1), b.open(2)])
      await Promise.all(shards.map((shard) => shard!.journal.append(0, Buffer.from('entry'))))
      await shards[0]!.rows.compact?.()
      await (await opened(archiveSink({ to }))).send([endOn(1, {})])
      expect((await b.renew()).owners.map((owner) => owner?.id)).toEqual(['a', 'a', 'b', undefined])
      expect(await server.query('select string_agg(commit, $$ $$) from pooled.sojourn_journal')).toBe('on on on')
      expect(await server.query(state, pooler.url)).toBe('')
      await Promise.all([a.close(), b.close()])
    },
  )

  it.each([
    ['local', 'on'],
    ['remote_apply', 'remote_apply'],
  ])('the PostgreSQL engine waits for the standby when the server has synchronous_commit=%s', async (setting, used) => {
    const region = await connect(server.at({ search: `prefix=${setting}_&options=-csynchronous_commit%3D${setting}` }))
    await server.execute(`alter table ${setting}_journal add commit text default current_setting('synchronous_commit')`)
    await (await region.open(0))!.journal.append(0, Buffer.from('entry'))
    await region.close()
    expect(await server.query(`select commit from ${setting}_journal`)).toBe(used)
  })

  it.each(['pg_cancel_backend', 'pg_terminate_backend'])(
    'the PostgreSQL engine does not confirm a write after %s has interrupted its wait for the standby',
    async (end) => {
      const standbys = (names: string) =>
        server.execute(`alter system set synchronous_standby_names = '${names}'`, 'select pg_reload_conf()')
      const waiting = (statement: string) =>
        server.query(`select pid from pg_stat_activity where wait_event = 'SyncRep' and query like '${statement}%'`)
      const region = await connect(server.at({ search: `prefix=${end}_` }), 'a', { timeout: '2m' })
      const shard = (await region.open(0))!
      onTestFinished(() => standbys(''))
      await standbys('absent')
      // The setting takes effect a moment later, so entries are appended until one waits.
      let confirmed = 0
      let isOver = false
      const appending = (async () => {
        for (; !isOver; confirmed++) await shard.journal.append(confirmed, Buffer.from('entry'))
      })()
      const pid = await until(() => waiting('with step'), 'a write that waits')
      const before = confirmed
      isOver = true
      await server.execute(`select ${end}(${pid})`)
      await until(async () => confirmed > before || (await waiting('with own')), 'its repetition')
      expect(confirmed).toBe(before)
      await standbys('')
      await appending
      expect(await server.query(`select count(*) from ${end}_journal`)).toBe(`${before + 1}`)
      await region.close()
    },
  )
})
