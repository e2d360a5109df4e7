/** The server side of the console: sign-ins, live data, history, inspection and receipts. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { type Clock, resolveId, systemClock } from '@sojourn/core/internal'
import { readLines, sendHttpRequest } from '@sojourn/net'
import { Prng } from '@sojourn/sim'
import {
  type Activity,
  ADMIN_ROUTES,
  type AdminAnswer,
  CONSOLE_CALLS,
  callRate,
  type RegionUpdate,
} from '@sojourn/wire'
import { describe, expect, it, onTestFinished } from 'vitest'
import { CertificateDirectory } from '#support/regions/certificates.js'
import {
  type Flags,
  openServers,
  type Server,
  type StartOptions,
  startServer,
  TOKENS,
} from '#support/regions/servers.js'
import { until } from '#support/until.js'

const MINUTE = 60_000
const WEEK = 7 * 24 * 60 * MINUTE

/** A clock that only the test advances. Pauses under a second still pass by themselves. */
const manualClock = (now = Date.UTC(2030, 0, 1)) => {
  const timers = new Set<{ readonly at: number; readonly run: () => void }>()
  const clock: Clock = {
    ...systemClock,
    now: () => now,
    monotonic: () => now,
    uptime: () => now,
    after(ms, run) {
      if (ms < 1_000) return systemClock.after(ms, run)
      const timer = { at: now + ms, run }
      timers.add(timer)
      return { cancel: () => void timers.delete(timer), hold() {}, release() {} }
    },
  }
  const advance = async (ms: number) => {
    for (const end = now + ms; now < end; await new Promise(setImmediate)) {
      now += 1_000
      for (const timer of [...timers]) if (timer.at <= now && timers.delete(timer)) timer.run()
    }
  }
  return { clock, advance }
}

const temporary = async () => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-console-api-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  return directory
}

const start = async (flags: Flags = {}, options: StartOptions = {}, data = ':memory:') => {
  const server = await startServer('eu', data, { ...options, flags: { 'clients.port': '0', ...flags } })
  onTestFinished(async () => void (await server.stop()))
  return server
}

const clientOf = async (server: Server) => {
  await until(() => server.status().listeners.clients, 'the client listener')
  const client = await connect({
    url: server.url('clients'),
    token: TOKENS.admin,
    timeout: '1m',
    connection: { timeout: '2m' },
  })
  onTestFinished(() => client.close())
  return client
}

const ask = async <T>(server: Server, path: string, body?: object) =>
  (await (await server.ask(path, { token: TOKENS.admin, body })).json()) as T

const OWN_PAGE = { 'sec-fetch-site': 'same-origin' }
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })

const send = async (server: Server, method: string, path: string, headers: Flags) => {
  const body = method === 'POST' ? '{}' : undefined
  const answer = await sendHttpRequest(new URL(server.url('admin')), {
    method,
    path,
    headers,
    body,
    timeoutMs: 2 * MINUTE,
  })
  onTestFinished(() => void answer.destroy())
  return answer
}
const statusOf = async (...request: Parameters<typeof send>) => (await send(...request)).destroy().statusCode

/** The headers of a page that has signed in. */
const signIn = async (server: Server, token: string) => {
  const { headers } = await send(server, 'POST', '/console/api/sign-in', { ...OWN_PAGE, ...bearer(token) })
  const [cookie] = headers['set-cookie']!
  expect(cookie).toMatch(
    /^__Host-sojourn-console-\d+=[\w-]{43}; Max-Age=\d+; Path=\/; Secure; HttpOnly; SameSite=Strict$/,
  )
  return { ...OWN_PAGE, cookie: `other=1; ${cookie!.split(';')[0]}` }
}
const mayRead = async (server: Server, page: Flags) =>
  (await statusOf(server, 'GET', '/console/api/history', page)) === 200

/** Returns the first event of the live stream about a region. */
const updateOf = async (server: Server, region: string, headers: Flags) => {
  let id = ''
  for await (const line of readLines(await send(server, 'GET', '/live', headers))) {
    if (line.startsWith('id: ')) id = line.slice(4)
    if (line.startsWith(`data: {"region":"${region}"`)) return { id, ...(JSON.parse(line.slice(6)) as RegionUpdate) }
  }
  return expect.unreachable()
}

describe('console sign-in', () => {
  it('every console call needs a sign-in with the right scope, even if the admin API allows anyone', async () => {
    const server = await start({ 'admin.dangerouslyAllowAnyone': 'true' })
    expect(await statusOf(server, 'POST', '/console/api/sign-in', { ...OWN_PAGE, ...bearer('wrong') })).toBe(401)
    const reader = await signIn(server, TOKENS.read)
    for (const { method, path, scope } of CONSOLE_CALLS.map((name) => ADMIN_ROUTES[name])) {
      expect(await statusOf(server, method, `/console/api${path}`, OWN_PAGE), path).toBe(401)
      expect(await statusOf(server, method, `/console/api${path}`, reader), path).toBe(scope === 'read' ? 200 : 403)
    }
    expect(server.log.join()).toContain('"call":"signIn","by":"read-bearer"')
    for (const secret of [TOKENS.read, reader.cookie.slice(-43)]) expect(server.log.join()).not.toContain(secret)
  })

  it.each(['time', 'sign-out', 'revocation', 'newer sign-ins'])(
    'a console sign-in ends, and its event streams close, because of %s',
    async (cause) => {
      const { clock, advance } = manualClock()
      const tokensFile = join(await temporary(), 'tokens')
      await writeFile(tokensFile, `ops:admin:${TOKENS.admin} support:read:${TOKENS.read}`)
      const flags = { tokensFile, 'console.signInLifetime': '1m', 'console.maxSignInsPerToken': '1' }
      const server = await start(flags, { clock, env: { SOJOURN_TOKENS: undefined } })
      const page = await signIn(server, TOKENS.admin)
      await signIn(server, TOKENS.read)
      await advance(MINUTE - 10_000)
      expect(await mayRead(server, page)).toBe(true)
      const stream = (await send(server, 'GET', '/console/api/live', page)).toArray()
      if (cause === 'time') await advance(10_000)
      if (cause === 'sign-out') await send(server, 'POST', '/console/api/sign-out', page)
      if (cause === 'newer sign-ins') await signIn(server, TOKENS.admin)
      if (cause === 'revocation') await writeFile(tokensFile, `ops:admin:${TOKENS.write}`).then(server.reload)
      expect(await mayRead(server, page)).toBe(false)
      await advance(6_000)
      expect((await stream).join('')).toMatch(/event: failed\ndata: .*TOKEN_REFUSED.*\n\n$/)
    },
  )

  it("a sign-in cookie works only from the console's own pages, and only for the console's calls", async () => {
    const server = await start()
    const page = await signIn(server, TOKENS.admin)
    for (const from of [{}, ...['same-site', 'cross-site', 'none'].map((site) => ({ 'sec-fetch-site': site }))])
      for (const [method, path] of [
        ['POST', 'verify'],
        ['POST', 'sign-in'],
        ['POST', 'sign-out'],
        ['GET', 'backup'],
      ] as const)
        expect(await statusOf(server, method, `/console/api/${path}`, { cookie: page.cookie, ...from })).toBe(403)
    expect(await statusOf(server, 'POST', '/console/api/verify', { ...page, origin: server.url('admin') })).toBe(200)
    expect(await statusOf(server, 'GET', '/backup', page)).toBe(401)
    expect(await statusOf(server, 'POST', '/console/api/session', page)).toBe(404)
  })

  it("the console's pages and API answer 404 if the console is turned off", async () => {
    const server = await start({ 'console.enabled': 'false' })
    for (const path of ['/console', '/demo', '/console/api/user'])
      expect(await statusOf(server, 'GET', path, OWN_PAGE)).toBe(404)
  })
})

describe('live data in the console', () => {
  it('the live stream counts each call once, and resumes after its last event', async () => {
    const { clock, advance } = manualClock()
    const server = await start({}, { clock })
    const client = await clientOf(server)
    const { id } = await client.create({})
    await advance(2_000)
    const first = await updateOf(server, 'eu', { 'last-event-id': 'eu=nonsense' })
    expect(first.activity!.samples).toMatchObject([{ created: 1, calls: { create: { count: 1 } } }, { created: 0 }])
    await client.end(id)
    await expect(client.increment(id, '/n')).rejects.toThrow()
    await advance(1_000)
    const { samples } = (await updateOf(server, 'eu', { 'last-event-id': first.id })).activity!
    expect(samples).toMatchObject([{ at: clock.now(), ended: 1 }])
    expect(callRate(samples)).toMatchObject({ perSecond: 2, errorsPerSecond: 1 })
    await advance(11 * MINUTE)
    expect((await ask<Activity>(server, '/activity')).samples).toHaveLength(600)
  })

  it('the live stream covers all servers of a region, and all files of the store', async () => {
    const data = await temporary()
    const servers = [await start({ shards: '2' }, {}, data), await start({ shards: '2' }, {}, data)]
    for (const server of servers) {
      const { handle } = await (await clientOf(server)).create({ text: new Prng('disk').bytes(20_000) })
      for (const asked of servers) expect(await ask(asked, '/inspect', { handle })).toMatchObject({ state: 'live' })
    }
    const activity = () => ask<Activity>(servers[0]!, '/activity')
    await until(
      async () => (await activity()).samples.reduce((sum, { calls }) => sum + (calls.create?.count ?? 0), 0) === 2,
      'both calls',
    )
    expect((await activity()).servers).toHaveLength(2)
    await until(async () => (await activity()).servers[0]!.disk!.bytes > 40_000, 'the size of both sessions')
  })

  it("the live stream asks other regions with the caller's token, and says why a region is missing", async () => {
    await using certificates = await CertificateDirectory.open()
    const { certFile, keyFile, caFile } = await certificates.issue('us')
    const flags = { 'admin.tls.certFile': certFile, 'admin.tls.keyFile': keyFile }
    const us = await startServer('us', ':memory:', { flags, env: { SOJOURN_TOKENS: `ops:read:${TOKENS.admin}` } })
    onTestFinished(async () => void (await us.stop()))
    const peers = `us=${us.url('admin', 'https')},ap=${us.url('admin', 'https')}`
    const eu = await start({
      peers: 'us=null,ap=null,sa=null',
      'links.port': '0',
      'admin.peers': peers,
      'admin.tls.caFile': caFile,
    })
    // Repeated, because a peer that is slow to answer counts as missing.
    await until(async () => (await updateOf(eu, 'us', {})).status?.region === 'us', 'the status of us')
    await until(async () => (await updateOf(eu, 'ap', {})).why?.includes('"us" answers'), 'the wrong address')
    expect((await updateOf(eu, 'sa', {})).why).toContain('admin.peers')
    const error = await until(async () => (await ask<{ error?: object }>(eu, '/verify', {})).error, 'the refusal')
    expect(error).toMatchObject({ code: 'UNAVAILABLE', message: expect.stringMatching(/us .*scope read/) })
  })

  it('each sample has the live sessions of its own second, in all shards', async () => {
    const { clock, advance } = manualClock()
    const server = await start({ shards: '4' }, { clock }, await temporary())
    const client = await clientOf(server)
    for (let count = 0; count < 3; count++) {
      await client.create({})
      await advance(1_000)
    }
    const { samples } = await ask<Activity>(server, '/activity')
    expect(samples.map(({ live }) => live)).toEqual([1, 2, 3].map((sessions) => ({ sessions, share: 1 })))
  })

  it('the server refuses a live stream beyond its limit, until another stream closes', async () => {
    const server = await start({ 'admin.limits.maxStreams': '1' })
    const first = await send(server, 'GET', '/live', {})
    expect(await statusOf(server, 'GET', '/live', {})).toBe(503)
    first.destroy()
    await until(async () => (await statusOf(server, 'GET', '/live', {})) === 200, 'room for a stream')
  })
})

it("the console replaces a damaged history file, and still has last week's figures after a restart", async () => {
  const data = await temporary()
  const file = join(data, 'history.json')
  await writeFile(file, '[[1,')
  const { clock, advance } = manualClock()
  const server = await start({}, { clock }, data)
  const client = await clientOf(server)
  await client.create({})
  await client.end((await client.create({})).id)
  await client.close()
  await advance(5_000)
  for (const created of [2, 0]) {
    await advance(5 * MINUTE)
    await until(async () => (await readFile(file, 'utf8')).includes(`"created":${created}`), 'the step')
  }
  const last = async (asked: Server) => (await ask<AdminAnswer<'history'>>(asked, '/history')).steps.at(-1)!
  const low = { live: 1, created: 0, ended: 0, expired: 0 }
  const at = clock.now() - 5_000
  expect(await last(server)).toEqual({ at, figures: low })
  await server.stop()
  const later = await start({}, manualClock(clock.now() + WEEK), data)
  expect(await last(later)).toEqual({ at: at + WEEK, lastWeek: { low, high: { ...low, created: 2, ended: 1 } } })
})

describe('inspecting a session', () => {
  it.each([
    [{}, undefined],
    [{ 'console.showData': '/user/name,/a~1b/0,/missing/x,/constructor' }, { '/user/name': 'Ada', '/a~1b/0': 7 }],
    [{ 'console.showData': '/*/name,/a~1b/*' }, { '/user/name': 'Ada', '/a~1b/0': 7, '/a~1b/1': 8 }],
  ])(
    'inspecting a session shows only the data that console.showData allows, with the settings %j',
    async (flags, shown) => {
      const server = await start(flags)
      const { handle } = await (await clientOf(server)).create({ user: { name: 'Ada', pin: 1 }, 'a/b': [7, 8] })
      const { state, data } = await ask<AdminAnswer<'inspect'>>(server, '/inspect', { handle })
      expect([state, data]).toEqual(['live', shown])
    },
  )

  it("the console's event stream contains no session data, even if other event streams do", async () => {
    const server = await start({ 'events.data': 'all' })
    const direct = await send(server, 'GET', '/events', bearer(TOKENS.admin))
    const inConsole = await send(server, 'GET', '/console/api/events', await signIn(server, TOKENS.admin))
    await (await clientOf(server)).create({ pin: 'private' })
    const created = async (stream: typeof direct) => {
      for await (const line of readLines(stream)) if (line.includes('session.created')) return line
      return expect.unreachable()
    }
    expect(await created(direct)).toContain('private')
    expect(await created(inConsole)).not.toContain('private')
  })

  it.each(['1', '4'])('the first twelve digits of a handle find its session, with %s shards', async (shards) => {
    const server = await start({ shards }, {}, await temporary())
    const { handle } = await (await clientOf(server)).create({})
    const inspect = (digits: string) => ask(server, '/inspect', { handle: digits })
    expect(await inspect(handle.slice(0, 12))).toMatchObject({ state: 'live', handle })
    expect(await inspect(handle.slice(0, 2).padEnd(12, '0'))).toEqual({ state: 'unknown' })
    expect(await inspect(handle.slice(0, 11))).toMatchObject({ error: { code: 'INVALID_OPTION' } })
  })

  it('an inspection says if a login or a rotation replaced an id, and when, and does not count it as reused', async () => {
    const { clock, advance } = manualClock()
    const server = await start({}, { clock })
    const client = await clientOf(server)
    const first = await client.create({})
    const guest = await client.rotate(first.id)
    const early = { by: 'rotation', at: clock.now() }
    await advance(1_000)
    const user = await client.elevate(guest.id, { subject: 'ada' })
    const login = { by: 'login', at: clock.now() }
    await advance(1_000)
    const rotated = await client.rotate(user.id, { grace: '10s' })
    const rotation = { by: 'rotation', at: clock.now() }
    const mistyped = `${first.id.slice(0, 23)}${'a'.repeat(22)}`
    const inspectAll = () =>
      Promise.all(
        [first.id, guest.id, user.id, rotated.id, mistyped].map(async (id) => {
          const request = { handle: first.handle, secretHash: resolveId(id).secret }
          const { replacedId, isCurrentId } = await ask<AdminAnswer<'inspect'>>(server, '/inspect', request)
          return replacedId ?? isCurrentId
        }),
      )
    expect(await inspectAll()).toEqual([
      early,
      login,
      { ...rotation, opensUntil: rotation.at + 10_000 },
      true,
      undefined,
    ])
    await advance(1_000)
    await client.rotate(user.id, { grace: '10s' })
    await advance(11_000)
    expect(await inspectAll()).toEqual([early, login, rotation, true, undefined])
    expect(server.status().replica.totals.reused).toBe(0)
    expect(await client.get(rotated.id)).toBeDefined()
  })

  it('a session remembers the times of its latest eight replaced ids', async () => {
    const server = await start({})
    const client = await clientOf(server)
    const sessions = [await client.create({})]
    while (sessions.length < 10) sessions.push(await client.rotate(sessions.at(-1)!.id))
    const replacementOf = async ({ id, handle }: (typeof sessions)[number]) =>
      (await ask<AdminAnswer<'inspect'>>(server, '/inspect', { handle, secretHash: resolveId(id).secret })).replacedId
    expect(await replacementOf(sessions[0]!)).toEqual({ by: 'rotation' })
    expect(await replacementOf(sessions[1]!)).toEqual({ by: 'rotation', at: expect.any(Number) })
  })

  it('inspecting an ended session shows why and when it ended, but not its data', async () => {
    const { clock, advance } = manualClock()
    const server = await start({ 'console.showData': '/n' }, { clock })
    const client = await clientOf(server)
    const create = (options = {}) => client.create({ n: 1 }, options)
    const sessions = {
      logout: await create(),
      revoked: await create({ subject: 'ada' }),
      idle: await create({ idleTimeout: '2m' }),
      absolute: await create({ maxLifetime: '2m' }),
    }
    await client.end(sessions.logout.id)
    await ask(server, '/end', { call: 'subject', subject: 'ada' })
    await advance(2 * MINUTE)
    for (const [cause, { handle, createdAt, expiresAt }] of Object.entries(sessions)) {
      const session = await ask(server, '/inspect', { handle })
      const end = /idle|absolute/.test(cause)
        ? { state: 'expired', endedAt: expiresAt }
        : { state: 'ended', endedAt: createdAt }
      expect(session).toMatchObject({ cause, ...end })
      expect(session).not.toHaveProperty('data')
    }
    expect(await ask(server, '/inspect', { handle: '0'.repeat(32) })).toEqual({ state: 'unknown' })
  })
})

describe('browsing sessions', () => {
  const pageOf = (server: Server, request: object) => ask<AdminAnswer<'recent'>>(server, '/recent', request)
  const pagesOf = async (server: Server, limit: number, between = async () => {}) => {
    const pages = [await pageOf(server, { limit })]
    for (; pages.at(-1)!.next; pages.push(await pageOf(server, { limit, before: pages.at(-1)!.next }))) await between()
    return pages.map(({ sessions }) => sessions.map(({ handle }) => handle))
  }

  it.each(['1', '4'])(
    'the session list has each live session once, newest first, while new ones are created (shards: %s)',
    async (shards) => {
      const { clock, advance } = manualClock()
      const server = await start({ shards }, { clock }, await temporary())
      const client = await clientOf(server)
      const live: string[] = []
      for (let index = 0; index < 23; index++) {
        const { id, handle } = await client.create({}, { subject: index % 5 === 1 ? 'gone' : `user ${index}` })
        if (index % 5 === 0) await client.end(id)
        if (index % 5 > 1) live.unshift(handle)
        await advance(1_000)
      }
      await client.endSubject('gone')
      expect((await pageOf(server, { limit: 1 })).sessions).toMatchObject([{ subject: 'user 22', region: 'eu' }])
      const pages = await pagesOf(server, 5, async () => void (await client.create({})))
      expect(pages).toEqual([live.slice(0, 5), live.slice(5, 10), live.slice(10)])
      for (const wrong of [{ before: '1-2' }, { before: 'x' }, { limit: 0 }, { limit: 201 }])
        expect(await pageOf(server, wrong)).toMatchObject({ error: { code: 'INVALID_OPTION' } })
    },
  )

  it('the console names the region in which an event happened', async () => {
    await using servers = await openServers(['eu', 'us'])
    const [eu, us] = [servers.get('eu'), servers.get('us')]
    const stream = await send(eu, 'GET', '/console/api/events', await signIn(eu, TOKENS.admin))
    const [inEu, inUs] = [await clientOf(eu), await clientOf(us)]
    await inEu.end((await inUs.create({}, { write: 'all' })).id, { write: 'all' })
    await inUs.end((await inEu.create({}, { write: 'all' })).id, { write: 'all' })
    const seen: string[] = []
    for await (const line of readLines(stream)) {
      const { type, origin } = line.includes('specversion') ? JSON.parse(line.slice(6)) : { type: '', origin: '' }
      if (type && seen.push(`${type.split('.').at(-1)} ${origin}`) === 4) break
    }
    expect(seen).toEqual(['created us', 'ended eu', 'created eu', 'ended us'])
  })
})

it('the receipt of a logout confirms a region only once that region has stored the logout', async () => {
  await using servers = await openServers(['eu', 'us'], { options: { flags: { 'consistency.timeout': '50ms' } } })
  const eu = servers.get('eu')
  const { handle } = await (await clientOf(eu)).create({})
  await servers.settled()
  const links = [servers.link('eu'), servers.link('us')]
  for (const link of links) link.stall()
  await ask(eu, '/end', { call: 'handle', handle })
  const states = new Set<string>()
  for await (const line of readLines(await send(eu, 'GET', '/receipt?waitMs=600000', bearer(TOKENS.admin)))) {
    states.add(JSON.parse(line).regions.us)
    for (const link of links) link.flow()
  }
  expect([...states]).toEqual(['pending', 'held'])
  expect(await ask(servers.get('us'), '/inspect', { handle })).toMatchObject({ state: 'ended' })
})
