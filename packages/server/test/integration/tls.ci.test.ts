/** TLS and mutual TLS on the link, client and admin listeners, and the reloading of certificates. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { connect } from '@sojourn/client'
import { isSojournError } from '@sojourn/core/internal'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { openIdle } from '#support/hostile/idle.js'
import { run } from '#support/processes/program.js'
import { sojourn } from '#support/processes/sojourn-process.js'
import { type Authority, openAuthority } from '#support/regions/certificates.js'
import { LONG_SECRET, OTHER_SECRET } from '#support/regions/from-secret.js'
import { openProxy } from '#support/regions/proxy.js'
import { type Flags, type Server, startServer, TOKENS } from '#support/regions/servers.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

let directory = ''
let authority: Authority
let foreign: Authority
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-tls-'))
  authority = await openAuthority()
  foreign = await openAuthority()
  await writeFile(file('ca'), authority.cert)
  await writeFile(file('foreign-ca'), foreign.cert)
  for (const name of ['eu', 'us', 'app']) await issue(name, authority)
  await issue('mallory', foreign)
})
afterAll(() => rm(directory, { recursive: true }))

const file = (name: string) => join(directory, `${name}.pem`)

const issue = async (name: string, by: Authority, days?: number, hosts?: readonly string[], clientAuth?: boolean) => {
  const { cert, key } = await by.sign(name, days, hosts, clientAuth)
  await writeFile(file(name), cert)
  await writeFile(file(`${name}-key`), key)
  return { cert, key }
}

const tlsOf = (listener: string, name: string, ca = 'ca'): Flags => ({
  [`${listener}.tls.certFile`]: file(name),
  [`${listener}.tls.keyFile`]: file(`${name}-key`),
  [`${listener}.tls.caFile`]: file(ca),
})
const mutual = (listener: string): Flags => ({ [`${listener}.tls.requireClientCertificate`]: 'true' })

/** Two servers that connect to each other over TLS. */
const pair = async (
  flags: { readonly eu: Flags; readonly us: Flags },
  env: { readonly [region: string]: NodeJS.ProcessEnv } = {},
) => {
  const open: { eu?: Server; us?: Server } = {}
  const proxies = {
    eu: await openProxy(() => open.eu?.status().listeners.links),
    us: await openProxy(() => open.us?.status().listeners.links),
  }
  const start = (name: 'eu' | 'us', other: 'eu' | 'us') =>
    startServer(name, ':memory:', {
      flags: { 'links.port': '0', peers: `${other}=${proxies[other].url.replace('ws:', 'wss:')}`, ...flags[name] },
      env: { ...env[name] },
    })
  open.eu = await start('eu', 'us')
  open.us = await start('us', 'eu')
  const { eu, us } = open
  return {
    eu,
    us,
    async [Symbol.asyncDispose]() {
      await Promise.all([eu.stop(), us.stop()])
      await Promise.all([proxies.eu.close(), proxies.us.close()])
    },
  }
}

const linkOf = (server: Server, peer: string) => server.status().replica.links[peer]!.state

describe('links', () => {
  it('links with mutual TLS are encrypted, and both sides present a certificate', async () => {
    const flags = (name: string) => ({ ...tlsOf('links', name), ...mutual('links') })
    await using servers = await pair({ eu: flags('eu'), us: flags('us') })
    const { eu, us } = servers
    await until(() => linkOf(eu, 'us') === 'live' && linkOf(us, 'eu') === 'live', 'the links')
    // Regions send each other the member list over the same listener.
    await eu.ask('/members', { token: TOKENS.admin, body: { call: 'add', region: 'ap', url: null } })
    await until(() => us.status().members.some(({ region }) => region === 'ap'), 'us to hear')
  })

  it.each([
    [
      'a certificate from another authority',
      () => ({ ...tlsOf('links', 'mallory', 'foreign-ca'), ...mutual('links') }),
    ],
    ['no certificate although one is required', (): Flags => ({ 'links.tls.caFile': file('ca') })],
  ])('a link is refused, with the reason in the log, if the peer has %s', async (_, flags) => {
    await using servers = await pair({ eu: { ...tlsOf('links', 'eu'), ...mutual('links') }, us: flags() })
    const { us } = servers
    await until(() => us.status().replica.totals.refused.LINK_TLS, 'the refusal')
    expect(us.log.join('\n')).toMatch(/"peer":"eu","code":"LINK_TLS"/)
    expect(linkOf(us, 'eu')).toBe('down')
    expect(linkOf(servers.eu, 'us')).toBe('down')
  })

  it('a link is refused with an expired certificate, and comes up without a restart once it is renewed', async () => {
    await issue('stale', authority, -0.5)
    const flags = (name: string) => ({ ...tlsOf('links', name), ...mutual('links') })
    await using servers = await pair({ eu: flags('eu'), us: flags('stale') })
    const { eu, us } = servers
    await until(() => eu.log.some((line) => /"peer":"us","code":"LINK_TLS".*expired/.test(line)), 'the refusal')
    // The side refused as a client gets no reason: its connection is reset.
    expect(linkOf(eu, 'us')).toBe('down')
    await issue('stale', authority)
    us.reload()
    await until(() => linkOf(eu, 'us') === 'live' && linkOf(us, 'eu') === 'live', 'the links')
  })
})

describe('links with TLS from the secret', () => {
  const fromSecret = (secret: string, more = {}) => ({
    SOJOURN_SECRET: secret,
    SOJOURN_LINKS_TLS_FROM_SECRET: 'true',
    ...more,
  })
  const noFlags = { eu: {}, us: {} }
  const addRegion = (server: Server, region: string, url: string | null) =>
    server.ask('/members', { token: TOKENS.admin, body: { call: 'add', region, url, check: true } })

  it('servers link and exchange their members, also during a rotation of the secret', async () => {
    const rotating = (secret: string, accepted: string) =>
      fromSecret(secret, { SOJOURN_ACCEPTED_SECRET: accepted, SOJOURN_SUBJECT_KEY: LONG_SECRET })
    await using servers = await pair(noFlags, {
      eu: rotating(LONG_SECRET, OTHER_SECRET),
      us: rotating(OTHER_SECRET, LONG_SECRET),
    })
    const { eu, us } = servers
    await until(() => linkOf(eu, 'us') === 'live' && linkOf(us, 'eu') === 'live', 'the links')
    await addRegion(eu, 'ap', null)
    await until(() => us.status().members.some(({ region }) => region === 'ap'), 'us to hear')
    expect([...eu.log, ...us.log].join('\n')).not.toContain('TLS handshake failed')
  })

  it('another secret is logged on both sides, and such a region cannot be added', async () => {
    await using servers = await pair(noFlags, { eu: fromSecret(LONG_SECRET), us: fromSecret(OTHER_SECRET) })
    const { eu, us } = servers
    await until(() => us.log.some((line) => /"peer":"eu","code":"LINK_SECRET"/.test(line)), 'the dialer')
    await until(() => eu.log.some((line) => /another secret.*TLS handshake failed/.test(line)), 'the listener')
    const answer = await addRegion(eu, 'ap', us.url('links', 'wss'))
    expect(await answer.text()).toMatch(/INVALID_OPTION.*another secret/)
  })

  it('a handshake that a peer abandons is not logged as a fault of TLS', async () => {
    const server = await startServer('eu', ':memory:', { flags: { 'links.port': '0' }, env: fromSecret(LONG_SECRET) })
    onTestFinished(async () => void (await server.stop()))
    const port = server.status().listeners.links!.port
    const abandoned = await openIdle({ port, count: 1, says: '\x16\x03\x01' })
    abandoned.end()
    // A later handshake without TLS shows that the log is written.
    await openIdle({ port, count: 1, says: 'GET / HTTP/1.1\r\n\r\n' }).catch(() => {})
    const failures = () => server.log.filter((line) => line.includes('TLS handshake failed'))
    await until(() => failures().length > 0 && server.status().replica.unauthenticated.connections === 0, 'the log')
    expect(failures()).toEqual([expect.stringContaining('dialed without TLS')])
  })

  it('config check refuses a short secret and certificates, and does not warn of a ws:// peer', async () => {
    const check = async (tls: string, secret: string) => {
      const config = join(directory, 'from-secret.yaml')
      const peers = '{us: "ws://us.invalid:7400", ap: "wss://ap.invalid:7400"}'
      await writeFile(
        config,
        `region: eu\ndata: ":memory:"\npeers: ${peers}\nlinks: {host: 0.0.0.0, port: 7400, tls: {${tls}}}`,
      )
      const { stdout, stderr } = await sojourn(['config', 'check', '--config', config], { SOJOURN_SECRET: secret })
      return stdout + stderr
    }
    expect(await check('', LONG_SECRET)).not.toMatch(/without TLS|INVALID_OPTION/)
    expect(await check('fromSecret: true', 'x'.repeat(31))).toMatch(/links\.tls\.fromSecret: needs .* 32 characters/)
    expect(await check(`fromSecret: true, caFile: ${file('ca')}`, LONG_SECRET)).toMatch(
      /links\.tls\.caFile .* is set, but fromSecret/,
    )
  })
})

describe('certificates without clientAuth, as public authorities issue them', () => {
  const flags = (name: string) => ({ ...tlsOf('links', name), ...mutual('links') })

  it('a certificate without clientAuth makes links with mutual TLS fail, and both sides log the reason', async () => {
    await issue('public', authority, 30, [], false)
    await using servers = await pair({ eu: flags('eu'), us: flags('public') })
    const { eu, us } = servers
    expect(us.log.some((line) => /"level":"warn".*only the extended key usage serverAuth/.test(line))).toBe(true)
    await until(
      () => eu.log.some((line) => /"listener":"links".*INVALID_PURPOSE.*TLS handshake failed/.test(line)),
      'eu',
    )
    await until(() => us.log.some((line) => /"peer":"eu","code":"LINK_TLS".*need clientAuth/.test(line)), 'us')
  })

  it('a reload rejects a certificate without clientAuth, so links keep working with the previous one', async () => {
    await issue('renewed', authority)
    await using servers = await pair({ eu: flags('eu'), us: flags('renewed') })
    const { eu, us } = servers
    await issue('renewed', authority, 30, [], false)
    us.reload()
    expect(us.log.at(-1)).toMatch(/need clientAuth.*reload failed/)
    await until(() => linkOf(eu, 'us') === 'live' && linkOf(us, 'eu') === 'live', 'the links')
  })
})

describe('certificates that are bound to regions', () => {
  const bound = (region: string): Flags => ({
    ...tlsOf('links', `bound-${region}`),
    ...mutual('links'),
    'links.tls.bindRegion': '{region}.sessions.test',
  })
  beforeAll(async () => {
    for (const region of ['eu', 'us']) await issue(`bound-${region}`, authority, 30, [`${region}.sessions.test`])
  })

  it('regions whose certificates are bound to their names link and exchange member lists', async () => {
    await using servers = await pair({ eu: bound('eu'), us: bound('us') })
    const { eu, us } = servers
    await until(() => linkOf(eu, 'us') === 'live' && linkOf(us, 'eu') === 'live', 'the links')
    const answer = await eu.ask('/members', { token: TOKENS.admin, body: { call: 'add', region: 'ap', url: null } })
    expect(await answer.json()).toMatchObject({ notified: { us: 'notified' } })
    expect(us.status().members.map(({ region }) => region)).toContain('ap')
  })

  it('with bindRegion, a process whose certificate names no region can neither link nor add regions', async () => {
    // The process has the secret and a certificate from the authority, but the certificate names no region.
    await using servers = await pair({ eu: bound('eu'), us: { ...tlsOf('links', 'us'), ...mutual('links') } })
    const { eu, us } = servers
    await until(() => eu.status().replica.totals.refused.LINK_CERTIFICATE, 'the refusal')
    expect(linkOf(eu, 'us')).toBe('down')
    expect(eu.log.join('\n')).toMatch(/"peer":"us","code":"LINK_CERTIFICATE"/)
    const metrics = await (await eu.ask('/metrics')).text()
    expect(metrics).toMatch(/^sojourn_link_failures_total\{.*reason="LINK_CERTIFICATE".*\} [1-9]/m)

    // The request is refused, and so is the other side's answer.
    const added = await us.ask('/members', { token: TOKENS.admin, body: { call: 'add', region: 'ap', url: null } })
    expect(await added.json()).toMatchObject({ notified: { eu: 'refused' } })
    await until(
      () =>
        eu.log.some((line) =>
          /LINK_CERTIFICATE: the certificate of a request about regions belongs to none of them/.test(line),
        ),
      'the log',
    )
    const asked = await eu.ask('/members', { token: TOKENS.admin, body: { call: 'add', region: 'sa', url: null } })
    expect(await asked.json()).toMatchObject({ notified: { us: 'refused' } })
    expect(eu.status().members.map(({ region }) => region)).toEqual(['us', 'sa'])
  })

  it('with bindRegion, a removed region cannot add regions', async () => {
    await using servers = await pair({ eu: bound('eu'), us: bound('us') })
    const { eu, us } = servers
    await until(() => linkOf(eu, 'us') === 'live' && linkOf(us, 'eu') === 'live', 'the links')
    await eu.ask('/members', { token: TOKENS.admin, body: { call: 'remove', region: 'us' } })
    await until(() => us.status().reasons.some((reason) => /was removed/.test(reason)), 'us to hear')
    const added = await us.ask('/members', { token: TOKENS.admin, body: { call: 'add', region: 'ap', url: null } })
    expect(await added.json()).toMatchObject({ notified: { eu: 'notified' } })
    expect(eu.status().members).toEqual([])
  })

  it('with bindRegion, a server checks its own certificate against its region name at startup', async () => {
    await expect(startServer('us', ':memory:', { flags: { 'links.port': '0', ...bound('eu') } })).rejects.toThrow(
      /links\.tls\.certFile: the certificate is not for "us\.sessions\.test"/,
    )
  })
})

describe('clients', () => {
  it('with mutual TLS, a client can connect only with a certificate', async () => {
    const server = await startServer('eu', ':memory:', {
      flags: { 'clients.port': '0', ...tlsOf('clients', 'eu'), ...mutual('clients') },
    })
    await until(() => server.status().listeners.clients, 'clients to be let in')
    const url = server.url('clients', 'wss')
    const shown = { cert: await text('app'), key: await text('app-key') }
    const client = await connect({ url, token: TOKENS.write, tls: { ca: authority.cert, ...shown } })
    const { id } = await client.create({ a: 1 })
    expect((await client.get(id))!.data).toEqual({ a: 1 })
    await client.close()
    for (const tls of [{ ca: authority.cert }, { ca: foreign.cert, ...shown }]) {
      const refused = connect({ url, token: TOKENS.write, tls, connectTimeout: '300ms' }).then(async (late) => {
        await late.get(id).finally(() => late.close())
      })
      await expect(refused).rejects.toSatisfy((error) => isSojournError(error))
    }
    await server.stop()
  })

  it('a client connects to the other servers of a region with the same certificate and authorities', async () => {
    const flags = { 'clients.port': '0', shards: '2', ...tlsOf('clients', 'eu'), ...mutual('clients') }
    const data = join(directory, 'data')
    const servers = [await startServer('eu', data, { flags }), await startServer('eu', data, { flags })]
    await until(() => servers.every((server) => server.status().listeners.clients), 'clients to be let in')
    const tls = { ca: authority.cert, cert: await text('app'), key: await text('app-key') }
    const url = servers[0]!.url('clients', 'wss').replace('127.0.0.1', 'localhost')
    const client = await connect({ url, token: TOKENS.write, tls })
    const ids = Array.from({ length: 16 }, (_, n) => `session ${n}`)
    await until(async () => {
      await Promise.all(ids.map((id) => client.get(id)))
      return client.status().direct[0]?.isOpen
    }, 'the other server to be called')
    expect(client.status().direct).toEqual([{ url: servers[1]!.url('clients', 'wss'), isOpen: true }])
    await client.close()
    await Promise.all(servers.map((server) => server.stop()))
  })
})

describe('unauthenticated TLS connections', () => {
  it.each([
    ['that never start the handshake', 70, undefined],
    ['that stay silent after the handshake', 20, 16],
  ])(
    'TLS connections %s are evicted for new clients, and existing clients stay connected',
    async (_how, count, limit) => {
      const flags = {
        'clients.port': '0',
        ...tlsOf('clients', 'eu'),
        'clients.limits.maxHandshakes': String(limit ?? 256),
        'clients.limits.maxHandshakesPerAddress': '64',
      }
      const server = await startServer('eu', ':memory:', { flags })
      await until(() => server.status().listeners.clients, 'clients to be let in')
      const clientOf = () =>
        connect({ url: server.url('clients', 'wss'), token: TOKENS.write, tls: { ca: authority.cert } })
      const early = await clientOf()
      const { port } = server.status().listeners.clients!
      const open: (() => void)[] = []
      if (limit === undefined) open.push((await openIdle({ port, count })).end)
      else
        for (let n = 0; n < count; n++) {
          const socket = connectTls({ port, host: '127.0.0.1', ca: authority.cert })
          socket.on('error', () => {})
          await new Promise<void>((resolve) => socket.once('secureConnect', resolve))
          open.push(() => socket.destroy())
        }
      const late = await clientOf()
      const { id } = await early.create({ a: 1 })
      expect((await late.get(id))!.data).toEqual({ a: 1 })
      expect(early.status().totals.connections).toBe(1)
      // The late connection arrived when the limit was reached, and no longer counts once authenticated.
      const left = (limit ?? 64) - 1
      await until(() => server.status().clients!.unauthenticated.connections === left, 'the rest to be there')
      expect(server.status().clients!.unauthenticated.evicted).toBeGreaterThan(0)
      for (const end of open) end()
      await until(() => server.status().clients!.unauthenticated.connections === 0, 'nobody to be left')
      expect(server.status().clients!.connections).toBe(2)
      await Promise.all([early.close(), late.close()])
      await server.stop()
    },
  )
})

const text = (name: string) => readFile(file(name), 'utf8')

describe('the admin listener', () => {
  it('the admin listener answers the command line over mutual TLS', async () => {
    const server = await startServer('eu', ':memory:', { flags: { ...tlsOf('admin', 'eu'), ...mutual('admin') } })
    const env = { SOJOURN_TOKEN: TOKENS.admin, SOJOURN_ADMIN_URL: server.url('admin', 'https') }
    const certificate = ['--cert-file', file('app'), '--key-file', file('app-key')]
    const good = await sojourn(['status', '--json', '--ca-file', file('ca'), ...certificate], env)
    expect(JSON.parse(good.stdout)).toMatchObject({
      regions: { eu: { ready: true, certificates: { admin: expect.any(Number) } } },
    })
    for (const args of [[], ['--ca-file', file('ca')], ['--ca-file', file('foreign-ca'), ...certificate]])
      expect(await sojourn(['status', ...args], env)).toMatchObject({
        code: 5,
        stderr: expect.stringContaining('cannot be reached'),
      })
    await server.stop()
  })
})

describe('certificates', () => {
  /** The serial number of a listener's certificate. */
  const shown = (server: Server): Promise<string> =>
    new Promise((resolve, reject) => {
      const { port } = server.status().listeners.admin!
      const socket = connectTls({ port, host: '127.0.0.1', ca: authority.cert }, () => {
        resolve(socket.getPeerCertificate().serialNumber)
        socket.end()
      })
      socket.on('error', reject)
    })
  const expiry = async (server: Server): Promise<number> => {
    const body = await new Promise<string>((resolve, reject) => {
      const asked = request(
        `${server.url('admin', 'https')}/metrics`,
        { ca: authority.cert, agent: false },
        async (response) => {
          let all = ''
          for await (const chunk of response) all += chunk
          resolve(all)
        },
      )
      asked.on('error', reject).end()
    })
    return Number(/^sojourn_certificate_expiry_timestamp_seconds\{listener="admin".*\} (\S+)$/m.exec(body)?.[1])
  }

  it('a server reloads certificates without a restart, and reports their expiry in its metrics', async () => {
    await issue('fresh', authority, 10)
    const server = await startServer('eu', ':memory:', { flags: tlsOf('admin', 'fresh') })
    const before = await shown(server)
    expect(await expiry(server)).toBeCloseTo((Date.now() + 10 * 86_400_000) / 1_000, -2)
    server.reload()
    expect(await shown(server)).toBe(before)

    await issue('fresh', authority, 90)
    server.reload()
    expect(await shown(server)).not.toBe(before)
    expect(await expiry(server)).toBeCloseTo((Date.now() + 90 * 86_400_000) / 1_000, -2)
    const renewed = await shown(server)

    // A key that does not match, and no certificate at all.
    for (const wrong of [(await foreign.sign('x')).key, 'nonsense', '']) {
      await writeFile(file('fresh-key'), wrong)
      server.reload()
      expect(await shown(server)).toBe(renewed)
    }
    await rm(file('fresh'))
    server.reload()
    expect(await shown(server)).toBe(renewed)
    expect(server.log.filter((line) => line.includes('"reload failed"'))).toHaveLength(4)
    await server.stop()
  })

  it('a server reloads its certificates periodically', async () => {
    await issue('timed', authority)
    const server = await startServer('eu', ':memory:', {
      flags: { ...tlsOf('admin', 'timed'), reloadInterval: '20ms' },
    })
    const before = await shown(server)
    await issue('timed', authority)
    await until(async () => (await shown(server)) !== before, 'the new certificate')
    await server.stop()
  })

  it('a server refuses to start with an invalid or missing certificate, and names the setting', async () => {
    await writeFile(file('none'), 'nonsense')
    await expect(
      startServer('eu', ':memory:', { flags: { ...tlsOf('admin', 'eu'), 'admin.tls.keyFile': file('none') } }),
    ).rejects.toThrow(
      /INVALID_OPTION: admin\.tls: the certificate, key and authorities in the files are not PEM or do not match/,
    )
    await expect(
      startServer('eu', ':memory:', { flags: { ...tlsOf('links', 'eu'), 'links.tls.caFile': file('gone') } }),
    ).rejects.toThrow(/links\.tls\.caFile is ".*gone\.pem", which cannot be read \(ENOENT\)/)
  })
})

describe("[DEPLOY-5] the health check of the server's image", () => {
  it.each([
    ['no TLS', () => ({})],
    ['TLS', () => tlsOf('admin', 'eu')],
    ['mutual TLS', () => ({ ...tlsOf('admin', 'eu'), ...mutual('admin') })],
  ])('passes only while the server runs, with %s on the admin port', async (_, flags) => {
    const server = await startServer('eu', ':memory:', { flags: flags() })
    onTestFinished(async () => void (await server.stop()))
    const env = { SOJOURN_ADMIN_PORT: String(server.status().listeners.admin!.port) }
    const check = () => run(process.execPath, ['deploy/docker/health.mjs'], { cwd: ROOT, env })
    expect(await check()).toMatchObject({ code: 0, stderr: '' })
    await server.stop()
    expect(await check()).toMatchObject({ code: 1 })
  })
})
