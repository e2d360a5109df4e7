/** Follows docs/guide/express-session.md with its own code and commands: forwards, backwards, and forwards again. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { freePort } from '#support/free-port.js'
import { Fleet, Shopper } from '#support/pages/moving-fleet.js'
import { snippetsOfPage } from '#support/pages/snippets.js'
import { sojourn } from '#support/processes/sojourn-process.js'
import { openProxy } from '#support/regions/proxy.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { hasService, startService } from '#support/services/services.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const codeUnder = (title: string) =>
  snippetsOfPage('docs/guide/express-session.md')
    .filter(({ heading }) => heading.endsWith(title))
    .map(({ code }) => code)

const MIDDLEWARE = 'app.use(session({ store, secret, resave: false, saveUninitialized: false }))\n'

/** The lines that change for a second region. */
const FOLLOWING = snippetsOfPage('docs/operations/regions.md').find(({ code }) => code.includes('store.follow'))!.code
const LINKS = `region: process.env.REGION,
listen: { host: HOST, port: Number(process.env.LINKS_PORT) },
peers: { [process.env.PEER]: process.env.PEER_URL },
`

/** The reader's app around the lines that make its `store`, with the page's two calls in its shutdown code. */
const appWith = (storeLines: string): string => `import express from 'express'
import session from 'express-session'
import passport from 'passport'
import { register } from 'prom-client'
import { openRegion, SojournStore } from 'sojourn'
import { registerSyncMetrics } from 'sojourn/metrics'

const { COOKIE_SECRET: secret, PREVIOUS_URL, HOST, PORT } = process.env
${storeLines}
if (sessions) registerSyncMetrics(store, register)

const app = express()
app.get('/health', (_req, res) => res.sendStatus(sessions?.health().isHealthy === false ? 503 : 200))
app.get('/metrics', async (_req, res) => res.type(register.contentType).send(await register.metrics()))
${MIDDLEWARE}
app.use(express.json(), passport.session())
passport.serializeUser(({ id, username }, done) => done(null, { id, username }))
passport.deserializeUser((user, done) => done(null, user))

const show = (req, res) => res.json({ user: req.user?.username ?? null, cart: req.session.cart ?? [] })
app.get('/', show)
app.post('/login', (req, _res, next) => req.login(req.body, { session: true, keepSessionInfo: true }, next), show)
app.post('/logout', (req, _res, next) => req.logout(next), show)
app.post('/cart/:item', (req, res) => {
  req.session.cart ??= []
  req.session.cart.push(req.params.item)
  show(req, res)
})

const server = app.listen({ port: PORT, host: HOST })
process.once('SIGTERM', () => {
  sessions?.drain()
  server.prependListener('request', (_req, res) => res.setHeader('connection', 'close'))
  setTimeout(() => server.close(() => Promise.resolve(sessions?.close()).then(() => process.exit())), 5000)
})
`

/** The page's lines. The test's instances listen for each other only on the loopback address. */
const BOTH_STORES = codeUnder('Deploy with both stores')[0]!.replace(' location:', ' processes: { host: HOST },$&')
const PREVIOUS_LINE = /^const previous.*\n/

/** The app before the move, during it, and after it. */
const appsWith = (previous: string) => ({
  previous: appWith(`${previous}const sessions = undefined\nconst store = previous`),
  both: appWith(BOTH_STORES.replace(PREVIOUS_LINE, previous)),
  sojourn: appWith(BOTH_STORES.replace(PREVIOUS_LINE, '').replace('syncWith: previous, ', '')),
})

const REDIS_APPS = appsWith(`import { RedisStore } from 'connect-redis'
import { createClient } from 'redis'
const client = await createClient({ url: PREVIOUS_URL }).on('error', console.error).connect()
${PREVIOUS_LINE.exec(BOTH_STORES)}`)

const POSTGRES_APPS = appsWith(`import connectPg from 'connect-pg-simple'
const previous = new (connectPg(session))({ conString: PREVIOUS_URL })
`)

const startPostgres = async () => {
  const server = await PostgresServer.start()
  await server.query(readFileSync(join(ROOT, 'node_modules/connect-pg-simple/table.sql'), 'utf8'))
  await server.query('CREATE TABLE other (LIKE session)')
  return server
}

/** Returns another address of a database, which the test can cut. */
const pathTo = async (url: string) => {
  const { host, port } = new URL(url)
  const proxy = await openProxy({ host: '127.0.0.1', port: Number(port) })
  onTestFinished(() => proxy.close())
  return { proxy, url: url.replace(host, new URL(proxy.url).host) }
}

describe.each([
  ['redis', await hasService('redis'), () => startService('redis'), REDIS_APPS, '--prefix'],
  ['postgres', await hasPostgres(), startPostgres, POSTGRES_APPS, '--table'],
] as const)('the guide, from a store in %s', (source, isInstalled, startDatabase, apps, placeFlag) => {
  const setUp = async () => {
    const database = await startDatabase()
    onTestFinished(() => database[Symbol.asyncDispose]())
    const paths = { previous: await pathTo(database.url), sessions: await pathTo(database.url) }
    const secrets = { SOJOURN_SECRET: 'thirty-two or more characters for this test', COOKIE_SECRET: 'as before' }
    const env: Record<string, string> = {
      ...secrets,
      PREVIOUS_URL: paths.previous.url,
      SESSIONS_URL: paths.sessions.url,
    }
    /** Runs a line of the guide, without its `sojourn import redis`. */
    const command = (line: string, ...flags: string[]) => {
      const words = line.trim().split(' ').slice(3)
      return sojourn(['import', source, ...words.map((word) => env[word.slice(2, -1)] ?? word), ...flags], secrets)
    }
    return { paths, env, command }
  }

  it.runIf(isInstalled)('random browsers lose no login, write or logout', async () => {
    const { env, command } = await setUp()
    await using fleet = new Fleet()
    const shoppers: Shopper[] = []
    /** Users shop during a step and after it. Each takes part in two steps, and then stays away until the last check. */
    const during = async <T>(step: Promise<T>): Promise<T> => {
      for (let count = 0; count < 3; count++) shoppers.push(new Shopper(fleet, shoppers.length + 1))
      const shop = async (shopper: Shopper) => {
        for (let count = 0; count < 4; count++) await shopper.act()
        await step
        for (let count = 0; count < 6; count++) await shopper.act()
      }
      await Promise.all(shoppers.slice(-6).map(shop))
      return step
    }
    const deploy = async (app: string) => {
      for (const place of [0, 1]) await during(fleet.deploy(place, app, env))
    }
    await fleet.deploy(0, apps.previous, env)
    await during(fleet.deploy(1, apps.previous, env))
    expect(await command(codeUnder('Prepare')[0]!)).toMatchObject({ code: 0 })
    for (const app of [apps.both, apps.previous, apps.both]) await deploy(app)

    const [dryRun, finish] = codeUnder('Finish the sync')[0]!.split('\n') as [string, string]
    expect((await command(finish, placeFlag, 'other')).stderr).toContain('Nothing was written')
    // These users log in and out so often that about half of their sessions may have ended at old instances.
    const confirmation = (await command(dryRun)).stderr.includes('--max-removed') ? ['--max-removed', '100'] : []
    expect(await during(command(finish, ...confirmation))).toMatchObject({ code: 0, stderr: '' })
    const changed = await fleet.metric('sojourn_sync_changed_total')
    await during(Promise.resolve())
    expect([changed > 0, await fleet.metric('sojourn_sync_changed_total')]).toEqual([true, changed])
    await deploy(apps.sojourn)
    await Promise.all(shoppers.map((shopper) => shopper.check()))

    // The previous store plays no part in the last step, so one run of it is enough.
    if (source !== 'redis') return
    const linkedApp = apps.sojourn.replace("region: 'eu',", LINKS).replace(MIDDLEWARE, FOLLOWING)
    const [euPort, otherEuPort, usPort] = [await freePort(), await freePort(), await freePort()]
    await using second = await startDatabase()
    const eu = { ...env, REGION: 'eu', PEER: 'us', PEER_URL: `ws://127.0.0.1:${usPort}` }
    const us = { ...eu, REGION: 'us', PEER: 'eu', PEER_URL: `ws://127.0.0.1:${euPort}`, SESSIONS_URL: second.url }
    await during(fleet.deploy(0, linkedApp, { ...eu, LINKS_PORT: String(euPort) }))
    await during(fleet.deploy(1, linkedApp, { ...eu, LINKS_PORT: String(otherEuPort) }))
    await during(fleet.deploy(2, linkedApp, { ...us, LINKS_PORT: String(usPort) }))
    await Promise.all(shoppers.map((shopper) => shopper.check()))
  })

  it.runIf(isInstalled)('an outage of either store fails requests, and logs nobody out', async () => {
    const { paths, env } = await setUp()
    await using fleet = new Fleet()
    await fleet.deploy(0, apps.both, env)
    const shopper = new Shopper(fleet, 1)
    await shopper.logIn()
    const { browser } = shopper
    for (const { proxy } of Object.values(paths)) {
      proxy.cut()
      const failed = await browser.request('POST', `${fleet.url}/cart/tea`)
      expect([failed.status, failed.headers.getSetCookie()]).toEqual([expect.toBeOneOf([503, 504]), []])
      proxy.heal()
      await until(async () => (await browser.request('GET', fleet.url)).ok, 'the store to be back')
      expect(await browser.json('GET', fleet.url)).toMatchObject({ user: 'user1' })
    }
  })
})
