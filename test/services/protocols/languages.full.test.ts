/** Real apps in six languages, with their usual session libraries, on two regions. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { specifierOf } from '#support/adapters/old-versions.js'
import { has, output } from '#support/processes/program.js'
import { type Flags, type Server, TOKENS } from '#support/regions/servers.js'
import { redisOf, serveProtocols, serveRegions } from '#support/services/protocols.js'
import { hasService } from '#support/services/services.js'
import { ROOT } from '#support/sources.js'

const SCRIPT = join(ROOT, 'test/services/languages.sh')
const installed = new Set<string>()
for (const language of ['node', 'php', 'python', 'ruby', 'go', 'java'])
  if (await has(SCRIPT, ['check', language], `the tests with ${language}`)) installed.add(language)
const hasRedis = await hasService('redis')

type App = readonly [language: string, ...args: string[]]

/** A reference to an environment variable, which PHP expands in its settings. */
const variable = (name: string) => `\${${name}}`
const php = (page: string, ...settings: string[]): App => [
  'php',
  ...settings.flatMap((each) => ['-d', each]),
  '-S',
  '127.0.0.1:0',
  page,
]
const PHP_REDIS = ['session.save_handler=redis', `session.save_path="tcp://${variable('REDIS')}?auth=${TOKENS.write}"`]
const PHP_MEMCACHED = ['session.save_handler=memcached', `session.save_path="${variable('MEMCACHED')}"`]
const PHP_PREFIX = `memcached.sess_prefix="token=${TOKENS.write}@memc.sess.key."`
const PHP_SASL = ['memcached.sess_sasl_username=shop', `memcached.sess_sasl_password=${TOKENS.write}`]
const EXPRESS: App = ['node', 'app.mjs', 'ioredis', specifierOf('connect-redis-8')]

const FINAL = { 'keyspace.final': '*' }

/** Each app, with the server settings under which the manual promises that a slow request cannot undo a logout. */
const APPS: { readonly [name: string]: readonly [App, Flags?] } = {
  'Express with connect-redis and ioredis': [EXPRESS, FINAL],
  'Express with connect-redis and node-redis': [['node', 'app.mjs'], FINAL],
  'PHP with php-redis': [php('app.php', ...PHP_REDIS), {}],
  'PHP with php-redis and locking': [php('app.php', ...PHP_REDIS, 'redis.session.locking_enabled=1'), {}],
  'PHP in strict mode': [php('app.php', ...PHP_REDIS, 'session.use_strict_mode=1'), FINAL],
  'PHP with php-memcached': [php('app.php', ...PHP_MEMCACHED, PHP_PREFIX), {}],
  'PHP with php-memcached and SASL': [php('app.php', ...PHP_MEMCACHED, ...PHP_SASL), {}],
  'PHP with php-memcached in text': [
    php('app.php', ...PHP_MEMCACHED, PHP_PREFIX, 'memcached.sess_binary_protocol=Off'),
    {},
  ],
  'Laravel with php-redis': [php('laravel.php'), { 'keyspace.unpooled': '*' }],
  'Django with redis-py': [['python', 'django_app.py', 'redis'], FINAL],
  'Django with pymemcache': [['python', 'django_app.py', 'memcached'], FINAL],
  'Flask-Session with redis-py': [['python', 'flask_app.py'], FINAL],
  'Starlette with a pool of redis-py': [['python', 'starlette_app.py']],
  'Rack with redis-rack': [['ruby', 'app.rb'], FINAL],
  'Rails with Dalli': [['ruby', 'rails_app.rb', 'binary'], FINAL],
  'Rails with Dalli in meta': [['ruby', 'rails_app.rb', 'meta']],
  'scs with go-redis': [['go'], FINAL],
  'Spring Session with Lettuce': [['java'], FINAL],
}

const redisUrlOf = (server: Server) => server.url('redis', 'redis').replace('//', `//default:${TOKENS.write}@`)

/** Starts an app, and resolves to the address that it prints. */
const start = async (app: App, server: Server, gateUrl = ''): Promise<string> => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-app-'))
  const env = {
    ...process.env,
    SERVICES_DIR: directory,
    REDIS_URL: redisUrlOf(server),
    REDIS: new URL(server.url('redis')).host,
    MEMCACHED: new URL(server.url('memcached')).host,
    TOKEN: TOKENS.write,
    GATE_URL: gateUrl,
    COOKIE_SECRET: 'the secret of the cookies',
    no_proxy: '127.0.0.1',
  }
  const child = spawn(SCRIPT, ['run', ...app], { env })
  const closed = once(child, 'close')
  let printed = ''
  onTestFinished(async ({ task }) => {
    child.kill('SIGKILL')
    await closed
    await rm(directory, { recursive: true })
    if (task.result?.state === 'fail') console.error(printed)
  })
  return new Promise((resolve, reject) => {
    closed.then(() => reject(new Error(`the app has ended: ${printed}`)))
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        printed += chunk
        const [url] = /http:\/\/127\.0\.0\.1:[1-9]\d*(?=\D)/.exec(printed) ?? []
        if (url) resolve(url)
      })
  })
}

/** Opens the server that holds `/slow` back: that page reads its session, waits for a response from here, and saves. */
const openGate = async () => {
  const gate = createServer().listen(0, '127.0.0.1')
  await once(gate, 'listening')
  onTestFinished(() => gate.close().closeAllConnections())
  return { gate, url: `http://127.0.0.1:${(gate.address() as AddressInfo).port}/` }
}

/** Runs an app in each of two regions. */
const openSites = async (app: App, flags: Flags) => {
  const { settled, ...regions } = await serveRegions(flags)
  const { gate, url } = await openGate()
  const [eu, us] = await Promise.all([start(app, regions.eu, url), start(app, regions.us, url)])
  const visit = async (browser: Browser, page: string) => {
    // An app may close a connection after its response, so none is used twice.
    const text = await (await browser.request('GET', page, undefined, { connection: 'close' })).text()
    await settled()
    return text
  }
  const logIn = async (browser = new Browser()) => {
    expect(await visit(browser, `${eu}/visit`)).toMatch(/^user=/)
    expect(await visit(browser, `${eu}/login`)).toBe('user=ada')
    expect(await visit(browser, `${us}/me`)).toBe('user=ada')
    return browser
  }
  const expectGone = async (browser: Browser) => {
    for (const site of [eu, us]) expect(await visit(browser.copy(), `${site}/me`)).toBe('user=')
  }
  return { eu, us, gate, visit, logIn, expectGone, admin: await redisOf(regions.us, TOKENS.admin), settled }
}

for (const [name, [app, protecting]] of Object.entries(APPS))
  describe.skipIf(!installed.has(app[0]))(name, () => {
    it('a user can log in, out and in again with default settings, even with the cookie of an ended session', async () => {
      const { eu, us, visit, logIn, expectGone, admin, settled } = await openSites(app, {})
      const browser = new Browser()
      for (const site of [us, eu]) {
        await logIn(browser)
        expect(await visit(browser.copy(), `${site}/logout`)).toBe('user=')
        await expectGone(browser)
      }
      await logIn(browser)
      expect(await admin.call('FLUSHALL')).toBe('+OK')
      await settled()
      await expectGone(browser)
      await logIn(browser)
      if (!app.includes('app.php')) return
      await visit(browser, `${eu}/logout`)
      await visit(browser, `${eu}/login-with-same-id`)
      expect(await visit(browser, `${us}/me`)).toBe('user=ada')
    })

    if (protecting === undefined) return
    it(`with ${JSON.stringify(protecting)}, a slow request cannot undo a logout`, async () => {
      const { eu, us, gate, visit, logIn, expectGone } = await openSites(app, protecting)
      const browser = new Browser()
      // PHP's server answers one request at a time.
      for (const site of app[0] === 'php' ? [us] : [us, eu]) {
        await visit(browser, `${eu}/visit`)
        const guest = browser.copy()
        await logIn(browser)
        await expectGone(guest)
        const slow = visit(browser.copy(), `${eu}/slow`)
        const [, held] = await once(gate, 'request')
        await visit(browser.copy(), `${site}/logout`)
        expect(await visit(browser.copy(), `${site}/me`)).toBe('user=')
        held.end()
        await slow
        await expectGone(browser)
      }
      await logIn(browser)
    })
  })

it.skipIf(!hasRedis)('redis-cli sets a key in one region, and deletes it in the other', async () => {
  const { eu, us, settled } = await serveRegions()
  const cli = (server: Server, ...args: string[]) => output('redis-cli', ['-u', redisUrlOf(server), ...args])
  expect(await cli(eu, 'SET', 'sess:1', '{"user":"Zoë"}', 'EX', '1800')).toBe('OK')
  await settled()
  expect(await cli(us, '-3', 'GET', 'sess:1')).toBe('{"user":"Zoë"}')
  expect(await cli(us, 'DEL', 'sess:1')).toBe('1')
  await settled()
  expect(await cli(eu, 'EXISTS', 'sess:1')).toBe('0')
})

it.skipIf(!installed.has('python'))('redis-py acquires, extends and releases a lock', async () => {
  const url = redisUrlOf(await serveProtocols())
  expect(await output('env', [`REDIS_URL=${url}`, SCRIPT, 'run', 'python', 'locks.py'])).toBe(
    'True False True 3000 True 1000\nTrue 5000 None True False',
  )
})

it.skipIf(!installed.has('php'))('a PHP page and an Express app share one cart over two regions', async () => {
  const { eu, us, apart, settled } = await serveRegions({ 'keyspace.merge': 'sess:*' })
  const [shop, page] = await Promise.all([start(EXPRESS, eu), start(php('cart.php'), us)])
  const browser = new Browser()
  await (await browser.request('GET', `${shop}/login`)).text()
  await apart(async () => {
    expect(await browser.json('GET', `${shop}/cart?add=tea`)).toEqual({ tea: 1 })
    expect(await browser.json('GET', `${page}/cart?add=café`)).toEqual({ café: 1 })
  })
  for (const site of [shop, page]) expect(await browser.json('GET', `${site}/cart`)).toEqual({ tea: 1, café: 1 })
  await browser.request('GET', `${shop}/logout`)
  await settled()
  expect(await browser.json('GET', `${page}/cart?add=tea`)).toBeNull()
})
