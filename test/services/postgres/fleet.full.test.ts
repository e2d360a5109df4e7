/**
 * Follows "Add servers" in docs/operations/databases.md with its app, its settings and its commands. The app gets counters,
 * a lock and `follow`, too. second-region.full.test.ts runs the page's second region through nginx.
 */
import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { DATABASES, withoutShards, yamlOfServers } from '#support/pages/fleet.js'
import { output } from '#support/processes/program.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { readSource } from '#support/sources.js'
import { until } from '#support/until.js'
import { installApp, type Request } from '../../nemesis/src/app/instance.js'
import { Deployment } from '../../nemesis/src/days/deployment.js'
import { pause } from '../../nemesis/src/pause.js'
import { openProxy } from '../../nemesis/src/proxy.js'

const PAGE = readSource(DATABASES).text
const TIMEOUT_MS = 600_000
const USER_COUNT = 8
/** The pause between two rounds of a user, and between two polls, which limits the load. */
const PACE_MS = 250
const SECRET = randomBytes(32).toString('base64')

const SESSION_OPTIONS = "counters: ['/clicks'], lock: (req) => req.path === '/locked', merge:"
const ROUTES = `
app.get('/all', ({ session: { user, cart = [], clicks, locked } }, res) => res.json({ user, cart, clicks, locked }))
app.post('/click', ({ session }, res) => res.json((session.clicks = (session.clicks ?? 0) + 1)))
app.post('/locked', ({ session }, res) => setTimeout(() => res.json((session.locked = (session.locked ?? 0) + 1)), 20))
`

/** Installs the app and the servers' settings for one region. */
const install = async (DATABASE_URL: string, options: object = { region: 'eu' }) => {
  const cwd = await mkdtemp(join(tmpdir(), 'sojourn-fleet-'))
  const file = installApp(cwd, true)
  await writeFile(file, (await readFile(file, 'utf8')).replace('merge:', SESSION_OPTIONS) + ROUTES)
  const env = { DATABASE_URL, SOJOURN_SECRET: SECRET, OPTIONS: JSON.stringify(options) }
  const app = new Deployment(file, env)
  onTestFinished(() => app.close().then(() => rm(cwd, { recursive: true })))
  const log = () => app.printed.join('\n')
  const poll = (condition: () => unknown) => until(async () => (await condition()) || pause(PACE_MS), log)
  return {
    app,
    log,
    poll,
    async addServer(yaml = yamlOfServers('Add servers')) {
      const [, flag, name] = /sojourn serve (\S+) (\S+)`/.exec(PAGE)!
      await writeFile(join(cwd, name!), yaml)
      return app.addServer([flag!, join(cwd, name!)])
    },
    async send(request: Request) {
      const response = await app.send(request)
      expect(response.status, `${request.path}: ${log()}`).toBe(200)
      return response
    },
    health: async () => (await app.send({ method: 'GET', path: '/health' }).catch(() => undefined))?.status,
    /** Waits until the page's command shows these numbers of shards, by the kind of process. */
    async awaitShards(expected: { readonly apps: number[]; readonly servers: number[] }) {
      const [, command] = /`(\S+\/sojourn status [^`]+)`/.exec(PAGE)!
      const shell = { cwd, env: { ...env, SOJOURN_PROCESSES_HOST: '127.0.0.1' } }
      const read = async () => {
        const status = JSON.parse(await output('sh', ['-c', `${command} --json`], shell))
        const processes: { role?: string; shards: number[] }[] = status.regions.eu.servers
        const countsOf = (wanted?: string) =>
          processes.flatMap(({ role, shards }) => (role === wanted ? shards.length : []))
        return { apps: countsOf('app'), servers: countsOf() }
      }
      await expect.poll(read, { interval: 4_000, timeout: 90_000 }).toEqual(expected)
    },
    /** Replaces the instances one at a time. */
    async deploy(usesServers: boolean) {
      app.usesServers = usesServers
      for (const backend of [...app.backends]) {
        expect(await backend.instance.stop('SIGTERM')).toBe(0)
        await app.kill(backend)
        await app.add().then(() => app.ready())
      }
    },
  }
}

type Shop = Awaited<ReturnType<typeof install>>

/** Sends overlapping writes until the signal. After each round, the session must have each of them exactly once. */
const keepShopping = async ({ send }: Shop, user: string, signal: AbortSignal): Promise<void> => {
  const { cookie } = await send({ method: 'POST', path: '/login', body: { user } })
  for (let round = 1; !signal.aborted; round++) {
    const cart = [`a${round}`, `b${round}`]
    const paths = ['/click', '/click', '/locked', '/locked', ...cart.map((item) => `/cart/${item}`)]
    await Promise.all(paths.map((path) => send({ method: 'POST', path, cookie })))
    const session = JSON.parse((await send({ method: 'GET', path: '/all', cookie })).text)
    expect({ ...session, cart: session.cart.sort() }).toEqual({ user, cart, clicks: 2 * round, locked: 2 * round })
    await Promise.all(cart.map((item) => send({ method: 'DELETE', path: `/cart/${item}`, cookie })))
    await pause(4 * PACE_MS * Math.random())
  }
}

it("[README-1] the page's change of the app sets only the option that this test sets", () => {
  const { text } = readSource('examples/production/app.js')
  expect(withoutShards(text)).toBe(text.replace('host: HOST }', 'host: HOST, runsShards: false }'))
})

describe.skipIf(!(await hasPostgres()))('a fleet on PostgreSQL', { timeout: TIMEOUT_MS }, () => {
  let postgres: PostgresServer
  beforeAll(async () => {
    postgres = await PostgresServer.start()
  })
  afterAll(() => postgres[Symbol.asyncDispose]())
  const at = (prefix: string) => `${postgres.url}?prefix=${prefix}_`

  it('no request fails on the way to two servers, in their restarts and crashes, or on the way back', async () => {
    const shop = await install(at('journey'))
    const { app, send } = shop
    const userOf = async (cookie?: string) => JSON.parse((await send({ method: 'GET', path: '/', cookie })).text).user
    await Promise.all([app.add(), app.add()]).then(() => app.ready())
    const { cookie } = await send({ method: 'POST', path: '/login', body: { user: 'ada' } })

    const operate = async () => {
      await shop
        .addServer()
        .then(() => shop.addServer())
        .then(() => app.ready())
      await shop.deploy(true)
      await shop.awaitShards({ apps: [0, 0], servers: [8, 8] })
      expect([await userOf(cookie), await userOf(cookie!.split('!')[0])]).toEqual(['ada', null])
      const { text: metrics } = await send({ method: 'GET', path: '/metrics' })
      for (const name of ['ready', 'clock_trusted']) expect(metrics).toMatch(new RegExp(`^sojourn_${name}\\S* 1$`, 'm'))
      expect(metrics).toMatch(/^sojourn_request_seconds_count\S+ [1-9]/m)
      const serverMetrics = await app.servers[0]!.instance.ask('/metrics')
      expect(await serverMetrics!.text()).toMatch(/^sojourn_storage_write_seconds_count\S+ [1-9]/m)
      await send({ method: 'POST', path: '/logout', cookie })

      app.unhealthy.clear()
      for (const signal of ['SIGTERM', 'SIGTERM', 'SIGKILL', 'SIGKILL'] as const) {
        const server = app.servers[0]!
        if (signal === 'SIGKILL') {
          await shop.awaitShards({ apps: [0, 0], servers: [8, 8] })
          // Its last answers are lost, so that the app must repeat writes that are already stored.
          server.inbound.spoil('back', { kind: 'delay', ms: PACE_MS })
          await pause(8 * PACE_MS)
        }
        expect(await app.stopServer(server, signal)).toBe(signal === 'SIGTERM' ? 0 : signal)
        await shop.addServer().then(() => app.ready())
      }
      await shop.awaitShards({ apps: [0, 0], servers: [8, 8] })
      expect(app.unhealthy.size).toBe(0)

      await shop.deploy(false)
      for (const server of [...app.servers]) expect(await app.stopServer(server, 'SIGTERM')).toBe(0)
      await shop.awaitShards({ apps: [8, 8], servers: [] })
    }
    const end = new AbortController()
    const users = Array.from({ length: USER_COUNT }, (_, user) => keepShopping(shop, `user ${user}`, end.signal))
    // All must have ended before the cleanup, or a process could start after it.
    const results = await Promise.allSettled([operate().finally(() => end.abort()), ...users])
    for (const result of results) if (result.status === 'rejected') throw result.reason
    expect(await userOf(cookie)).toBeNull()
    expect(shop.log()).not.toMatch(/OPTIONS_DIFFER|SOJOURN_(UNSAFE|NO_EVENTS|CONFLICT)/)
  })

  it('an app says that no server runs, at its start and later, and serves as soon as one does', async () => {
    const { app, addServer, health, log, poll, send } = await install(at('alone'))
    app.usesServers = true
    await app.add()
    await poll(() => log().includes('such as `sojourn serve`'))
    await addServer().then(() => app.ready())
    const { cookie } = await send({ method: 'POST', path: '/login', body: { user: 'ada' } })
    await app.killServers()
    await poll(async () => (await health()) === 503)
    expect((await app.send({ method: 'GET', path: '/', cookie })).status).toBe(503)
    await addServer().then(() => app.ready())
    expect((await send({ method: 'GET', path: '/', cookie })).text).toContain('ada')
  })

  it('a server fails to start without a peer of the app, names other options that it lacks, and is silent once it has them', async () => {
    const session = { idleTimeout: '2 hours', maxLifetime: '90d', merge: ['/b', '/a'], maxPerSubject: 5 }
    const options = { region: 'eu', session, reuse: 'end', peers: { us: null }, limits: { maxSessionBytes: 100_000 } }
    // A region that has never stored a session would wait for its peer.
    const first = await install(at('options'))
    await first.app.add().then(() => first.app.ready())
    await first.send({ method: 'POST', path: '/login', body: { user: 'ada' } })
    await first.app.close()
    const shop = await install(at('options'), options)
    const { app, addServer, log, poll } = shop
    await app.add().then(() => app.ready())
    const refused = await addServer()
    expect(await refused.instance.ended).toBe(2)
    await poll(() => /peers.*lacks .*us.*running app/.test(log()))
    const lacking = await addServer(JSON.stringify({ region: 'eu', peers: options.peers }))
    await poll(() => log().includes('session.maxLifetime'))
    await poll(() => log().includes('["reuse","limits.maxSessionBytes"]'))
    for (const server of [refused, lacking]) await app.stopServer(server, 'SIGTERM')
    app.printed.length = 0
    await addServer(JSON.stringify(options))
    await shop.deploy(true)
    await shop.awaitShards({ apps: [0], servers: [16] })
    expect(log()).not.toContain('OPTIONS_DIFFER')
  })

  it('the app of a new region is unhealthy until its servers are filled, and then follows users', async () => {
    const [eu, us] = [await install(at('eu')), await install(at('us'), { region: 'us' })]
    const port = await freePort()
    const link = await openProxy({ host: '127.0.0.1', port })
    onTestFinished(() => link.close())
    const euSettings = { region: 'eu', links: { port } }
    eu.app.usesServers = us.app.usesServers = true
    const refusing = await eu.addServer(JSON.stringify(euSettings))
    await eu.app.add().then(() => eu.app.ready())
    let { cookie } = await eu.send({ method: 'POST', path: '/login', body: { user: 'ada' } })
    await us.addServer(JSON.stringify({ region: 'us', peers: { eu: link.url } }))
    await us.app.add()
    await us.poll(() => us.log().includes('the region cannot catch up'))
    await us.poll(us.health)
    expect(await us.health()).toBe(503)

    await eu.app.stopServer(refusing, 'SIGTERM')
    await eu.addServer(JSON.stringify({ ...euSettings, peers: { us: null } }))
    await Promise.all([eu.app.ready(), us.app.ready()])
    // The user is faster than the link.
    for (const direction of ['there', 'back'] as const) link.spoil(direction, { kind: 'delay', ms: 150 })
    const cart: string[] = []
    for (const region of [eu, us, eu, us]) {
      cart.push(`item-${cart.length}`)
      const response = await region.send({ method: 'POST', path: `/cart/${cart.at(-1)}`, cookie })
      expect(JSON.parse(response.text)).toEqual({ user: 'ada', cart })
      cookie = response.cookie
    }
  })
})
