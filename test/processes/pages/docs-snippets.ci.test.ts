/** The snippets of README.md and docs/ work as the pages say, without changes. */
import { createHmac, generateKeyPairSync, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { parseTokens, Tokens } from '@sojourn/gateway'
import { afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { compile } from '#support/pages/compiled.js'
import {
  emptyDirectory,
  filesOf,
  PAGES,
  type PageSnippet,
  type Running,
  type RunOptions,
  runSnippet,
  snippetsOfPage,
} from '#support/pages/snippets.js'
import { run } from '#support/processes/program.js'
import { Opened } from '#support/regions/serve.js'
import { hasRedis, startRedis } from '#support/services/redis.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

const snippets = PAGES.flatMap(snippetsOfPage)
const nameOf = ({ page, line }: PageSnippet): string => `${page}:${line}`
const marked = (mark: string) =>
  snippets.filter((snippet) => snippet.mark === mark).map((snippet) => [nameOf(snippet), snippet] as const)

/** The ways in which tests run a snippet. To find the test of one, search the tests for its annotation. */
const WAYS: { readonly [mark: string]: readonly string[] } = {
  'run: script': ['js', 'ts'],
  'run: script with a key': ['js'],
  'run: page': ['js'],
  'run: app': ['js', 'ts'],
  'run: lines for express-session': ['js'],
  'run: second region of the app': ['js'],
  'run: login app': ['js'],
  'run: routes of the login app': ['js'],
  'run: test of an app': ['js'],
  'run: task': ['js'],
  'run: tour': ['sh', 'console', ''],
  'run: production app': ['js'],
  'run: production in several regions': ['sh', 'diff'],
  'run: secret of the first shop': ['sh'],
  'run: first shop': ['js'],
  'run: transcript of the first shop': ['console'],
  'run: framework': ['js', 'ts'],
  'run: transcript of the HTTP API': ['console'],
  'run: client': ['js', 'ts'],
  'run: types only, for the module declares and does nothing': ['ts'],
  'run: import from redis': ['sh'],
  'run: server': ['sh'],
  'run: operators of the server': ['sh'],
  'run: servers in three regions': ['sh', 'yaml'],
  'run: transcript of the cluster': ['console'],
  'run: transcript of the demo': ['console'],
  'run: transcript of the demo, started again': ['console'],
}

describe("[README-1] the annotations of the manual's snippets", () => {
  it('every snippet of the manual has an annotation that says how it is tested, or why it is not run', () => {
    expect(snippets.length).toBeGreaterThan(30)
    const strays = snippets.filter(({ mark = '', language }) => {
      if (/^not run: .{20,}/.test(mark)) return false
      return mark.startsWith('file: ') ? !['js', 'ts'].includes(language) : !WAYS[mark]?.includes(language)
    })
    expect(strays.map((snippet) => `${nameOf(snippet)}: ${snippet.mark}`)).toEqual([])
  })

  it('every known annotation is used by some snippet', () => {
    expect(Object.keys(WAYS).filter((mark) => marked(mark).length === 0)).toEqual([])
  })

  it('every code fence of a page is recognized as a snippet', () => {
    for (const page of PAGES) {
      const fences = readFileSync(join(ROOT, page), 'utf8').match(/^```/gm)?.length ?? 0
      expect(snippetsOfPage(page), page).toHaveLength(fences / 2)
    }
  })
})

/** Whole files need their framework, so test/processes/frameworks/pages.full.test.ts compiles them. */
const typed = snippets.filter(({ language, mark }) => language === 'ts' && mark?.startsWith('run: '))
const emitted = new Map<string, string>()

beforeAll(async () => {
  const made = await compile(
    typed.map(({ code }) => code),
    'nodenext',
  )
  for (const [index, code] of made.emitted.entries()) emitted.set(nameOf(typed[index]!), code)
})

describe("[README-2] the manual's TypeScript snippets", () => {
  it.each(['nodenext', 'bundler'] as const)(
    "the manual's TypeScript snippets compile in strict mode with the module resolution %s",
    async (resolution) => {
      expect(typed.length).toBeGreaterThan(3)
      const codes = typed.map(({ code }) => code)
      expect((await compile(codes, resolution)).errors).toBe('')
    },
  )

  it('a snippet with an invalid duration fails to compile', async () => {
    const wrong = "import type { Duration } from 'sojourn'\nexport const idle: Duration = '30 months'\n"
    expect((await compile([wrong], 'bundler')).errors).toContain('30 months')
  })
})

/** The JavaScript of a snippet. */
const javaScriptOf = (snippet: PageSnippet): { readonly code: string } =>
  snippet.language === 'ts' ? { code: emitted.get(nameOf(snippet)) ?? '' } : snippet

/** The snippets of a page that have one annotation, joined. */
const codeOf = (page: string, mark: string): string =>
  marked(mark)
    .filter(([, snippet]) => snippet.page === page)
    .map(([, { code }]) => code)
    .join('\n')

// The secrets that pages tell their reader to generate.
const SOJOURN_SECRET = 'a secret of the tests, at length'
const TOKEN_KEY = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()

const endedWell = async (running: Running): Promise<void> => {
  expect({ code: await running.ended(), output: running.output() }).toMatchObject({ code: 0 })
}

/** Runs a script to its end. It must print the values in the comments after its calls. */
const expectScript = async (script: { readonly code: string }, options?: RunOptions): Promise<void> => {
  await using running = await runSnippet(script, options)
  await endedWell(running)
  const bare = (text: string) => text.replaceAll("'", '')
  for (const [, comment] of script.code.matchAll(/console\.log\(.*\) +\/\/ ('[^'\n]*'|\{.*\})/g))
    expect(bare(running.output())).toContain(bare(comment!))
}

describe.each(marked('run: script'))("the manual's script %s", (_name, snippet) => {
  it("[README-1] the manual's script runs to completion, and prints what its comments say", () =>
    expectScript(javaScriptOf(snippet)))
})

describe.each(marked('run: script with a key'))("the manual's script %s", (_name, { code }) => {
  it("[README-1] the manual's script opens its encrypted region again in a second run", async () => {
    const twice = { code: "await import('./first.mjs')\nawait import('./second.mjs')" }
    const files = { 'first.mjs': code, 'second.mjs': code }
    await using running = await runSnippet(twice, { files, env: { SESSION_KEY: '5a'.repeat(32) } })
    await endedWell(running)
  })
})

describe.each(PAGES.filter((page) => marked('run: page').some(([, snippet]) => snippet.page === page)))(
  'the snippets of %s',
  (page) => {
    it('[README-1] the snippets of a page form one program, which runs to completion', () =>
      expectScript(
        { code: codeOf(page, 'run: page') },
        { env: { SOJOURN_SECRET }, files: { 'token-key.pem': TOKEN_KEY } },
      ))
  },
)

describe.each(marked('run: test of an app'))("the manual's test %s", (_name, { code }) => {
  it("[README-1] the manual's test of an app passes in Vitest", async () => {
    const cwd = await emptyDirectory()
    await writeFile(join(cwd, 'app.test.mjs'), code)
    // Vitest would otherwise transform the linked workspaces, unlike an installed package.
    const test = '{ testTimeout: 60_000, server: { deps: { external: [/packages/] } } }'
    await writeFile(join(cwd, 'vitest.config.mjs'), `export default { cacheDir: 'cache', test: ${test} }`)
    const result = await run(process.execPath, [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run'], { cwd })
    await rm(cwd, { recursive: true })
    expect(result).toMatchObject({ code: 0, stderr: '' })
  })
})

describe.each(marked('run: app'))("the manual's app %s", (_name, snippet) => {
  it("[README-1] the manual's app keeps a separate session for each browser on http://localhost", async () => {
    await using running = await runSnippet(javaScriptOf(snippet))
    const url = `http://localhost:${await running.port(3000)}`
    const browser = new Browser()
    expect(await browser.json('GET', url)).toEqual({ views: 1 })
    expect(await browser.json('GET', url)).toEqual({ views: 2 })
    // Another browser gets its own session.
    expect(await new Browser().json('GET', url)).toEqual({ views: 1 })
    expect(running.output()).toBe('')
  })
})

describe.each(marked('run: lines for express-session'))("the manual's lines %s", (_name, lines) => {
  it("[README-1] the README's lines give an app with express-session its store, in production as printed", async () => {
    const code = `import express from 'express'
import session from 'express-session'
const app = express()
const yourOptions = { secret: 'as before', resave: false, saveUninitialized: false }
${lines.code}
app.get('/', (req, res) => res.json({ views: (req.session.views = (req.session.views ?? 0) + 1) }))
app.post('/logout', (req, res) => req.session.destroy(() => res.json({})))
app.post('/login', (req, res) => res.json((req.session.user = { id: 'ada' })))
app.post('/logout-everywhere', async (_req, res) => res.json(await sessions.endSubject('ada')))
app.get('/stored', async (_req, res) => res.json(await sessions.count()))
app.listen(3000)`
    const HOME = await emptyDirectory()
    onTestFinished(() => rm(HOME, { recursive: true }))
    const env = { NODE_ENV: 'production', HOME, SOJOURN_SECRET: randomBytes(32).toString('base64') }
    await using running = await runSnippet({ code }, { env })
    const url = `http://localhost:${await running.port(3000)}`
    const browser = new Browser()
    expect([await browser.json('GET', url), await browser.json('GET', url)]).toEqual([{ views: 1 }, { views: 2 }])
    expect(await browser.json('GET', `${url}/stored`)).toBe(1)
    const stolen = browser.copy()
    await browser.json('POST', `${url}/logout`)
    expect(await stolen.json('GET', url)).toEqual({ views: 1 })
    await browser.json('POST', `${url}/login`)
    await browser.json('GET', url)
    await stolen.json('POST', `${url}/logout-everywhere`)
    expect(await browser.json('GET', url)).toEqual({ views: 1 })
    expect(running.output()).toBe('')
  })
})

describe('examples/converges.mjs', () => {
  it("[README-1] the example of a property test finds that three regions agree on its handlers' results", () =>
    expectScript({ code: readFileSync(join(ROOT, 'examples/converges.mjs'), 'utf8') }))
})

describe('the app on the demo page', () => {
  it('the app on the demo page keeps the items of overlapping requests, and drops the cart at a logout', async () => {
    const code = readFileSync(join(ROOT, 'packages/console/web/demo/express-shop.mjs'), 'utf8')
    await using running = await runSnippet({ code })
    const url = `http://localhost:${await running.port(3000)}`
    const browser = new Browser()
    const add = (item: string, from = browser) => from.json('POST', `${url}/cart/${item}`)
    await add('tea')
    await Promise.all([add('honey'), add('milk')])
    expect((await add('bread')).sort()).toEqual(['bread', 'honey', 'milk', 'tea'])
    const old = browser.copy()
    await browser.request('POST', `${url}/logout`)
    expect(await add('jam', old)).toEqual(['jam'])
  })
})

describe.each(marked('run: second region of the app'))('the regions of %s', (_name, lines) => {
  it("[README-1] the manual's two regions share one cart, and one keeps serving when the other is down", async () => {
    const [, app] = marked('run: first shop').find(([, { page }]) => page === lines.page)!
    const code = app.code.replace(/^.*openRegion\(.*\n/m, () => lines.code)
    const browser = new Browser()
    const addAt = async (running: Running, item: string) => {
      const url = `http://localhost:${await running.port(3000)}`
      await browser.request('POST', `${url}/cart/${item}`)
      return (await browser.json('GET', url)).cart
    }
    await using eu = await runSnippet({ code }, { env: { SOJOURN_SECRET } })
    expect([await addAt(eu, 'tea'), await addAt(eu, 'jam')]).toEqual([['tea'], ['tea', 'jam']])
    const env = { SOJOURN_SECRET, REGION: 'us' }
    await using us = await runSnippet({ code }, { env, ports: { 7201: await eu.port(7201) } })
    const url = `http://localhost:${await us.port(3000)}`
    // A copy, because a region that lacks the session may clear its cookie.
    await until(async () => (await browser.copy().json('GET', url)).cart.length === 2, 'the session to arrive')
    await eu[Symbol.asyncDispose]()
    expect(await addAt(us, 'milk')).toEqual(['tea', 'jam', 'milk'])
    expect([eu.output(), us.output()]).toEqual(['', ''])
  })
})

/** Finds the request's own session in the user's list, as the page describes it. */
const DEVICES_ROUTE = `import { sessionKey } from 'sojourn'
app.get('/devices', async (req, res) => {
  const devices = []
  for await (const { handle } of sessions.sessionsOf(req.session.user))
    devices.push({ isThis: handle === sessionKey(req.sessionID) })
  res.json(devices)
})
`

describe.each(marked('run: login app'))("the manual's app %s", (_name, app) => {
  const routes = codeOf(app.page, 'run: routes of the login app')
  const snippet = { code: app.code.replace('app.listen(', () => `${routes}${DEVICES_ROUTE}app.listen(`) }
  const secrets = { SOJOURN_SECRET, COOKIE_SECRET: 'another secret of the tests, at length' }

  it("[README-1] the manual's app logs each user in under a new id, and logs them out on one device or all", async () => {
    await using running = await runSnippet(snippet, { env: secrets })
    const url = `http://localhost:${await running.port(3000)}`
    const userOf = async (browser: Browser) => (await browser.json('GET', url)).user
    const browser = new Browser()
    await browser.json('POST', `${url}/login/bob`)
    const bob = browser.copy()
    await browser.json('POST', `${url}/login/ada`)
    expect([await userOf(browser), await userOf(bob)]).toEqual(['ada', null])
    expect(await browser.json('GET', `${url}/devices`)).toEqual([{ isThis: true }])
    const old = browser.copy()
    await browser.json('POST', `${url}/logout`)
    expect(await userOf(old)).toBe(null)
    const phone = new Browser()
    await Promise.all([phone, browser].map((device) => device.json('POST', `${url}/login/ada`)))
    expect(await phone.json('POST', `${url}/logout-everywhere`)).toMatchObject({ ended: 2 })
    expect([await userOf(phone), await userOf(browser)]).toEqual([null, null])
    expect(running.output()).toBe('')
  })
})

describe.each(marked('run: framework'))("the manual's app %s", (_name, snippet) => {
  it("[README-1] the manual's app logs a user in under a new id, and recognizes the user in later requests", async () => {
    const files = filesOf('docs/guide/frameworks.md', 'The options')
    await using running = await runSnippet(javaScriptOf(snippet), { env: { SOJOURN_SECRET }, files })
    const url = `http://localhost:${await running.port(3000)}`
    const browser = new Browser()
    const logIn = (username: string) => browser.json('POST', `${url}/login`, { username, password: 'any' })
    expect(await browser.json('GET', url)).toEqual({ user: null })
    expect(await logIn('ada')).toEqual({ user: 'ada' })
    const old = browser.copy()
    expect(await logIn('bob')).toEqual({ user: 'bob' })
    expect(await browser.json('GET', url)).toEqual({ user: 'bob' })
    expect(await old.json('GET', url)).toEqual({ user: null })
  })
})

describe.each(marked('run: client'))("the manual's client snippet %s", (_name, snippet) => {
  it("[README-1] the manual's client snippet connects to a server that has the token of its file", async () => {
    const token = 'f'.repeat(64)
    const tokens = new Tokens(parseTokens(`shop:write:${token}`))
    const { listener } = await opened.serve({ tokens })
    await using running = await runSnippet(javaScriptOf(snippet), {
      ports: { 7401: listener.address.port },
      files: { shop_token: `${token}\n` },
    })
    await until(() => listener.status().totals.accepted > 0, running.output)
    expect(running.output()).toBe('')
  })
})

// Moving from Redis.

/** An app that moves in one deploy, as the page describes it. */
const ADOPTING_APP = `import { RedisStore } from 'connect-redis'
import express from 'express'
import session from 'express-session'
import { createClient } from 'redis'
import { openRegion, SojournStore } from 'sojourn'

const client = await createClient({ url: 'redis://127.0.0.1:6379' }).connect()
const sessions = () => openRegion({ region: 'eu', location: './data/eu' })
const store = new SojournStore({ sessions, adoptFrom: new RedisStore({ client }), counters: ['/views'] })

const app = express()
app.use(session({ store, secret: process.env.COOKIE_SECRET, resave: false, saveUninitialized: false }))
app.get('/', (req, res) => {
  req.session.views = (req.session.views ?? 0) + 1
  res.json({ views: req.session.views })
})
app.post('/logout', (req, res, next) => {
  req.session.destroy((error) => (error ? next(error) : res.json({})))
})
app.listen(3000)
`

/** The session as connect-redis stores it, under its id. */
const oldSession = (views: number) =>
  JSON.stringify({
    cookie: { originalMaxAge: 600_000, expires: new Date(4e12), httpOnly: true, path: '/' },
    views,
    user: 'ada',
  })

/** Signs an id as express-session does, with the secret of the page. */
const cookieOf = (sid: string): string => {
  const mac = createHmac('sha256', 'as before').update(sid).digest('base64').replace(/=+$/, '')
  return `connect.sid=${encodeURIComponent(`s:${sid}.${mac}`)}`
}

describe.runIf(hasRedis)("[README-1] the manual's migration from Redis", () => {
  const [, command] = marked('run: import from redis')[0]!

  it('sessions from Redis keep working in the app, and stay ended after a logout', async () => {
    await using redis = await startRedis()
    const { client } = redis
    await client.set('sess:ada', oldSession(7))
    await using running = await runSnippet(
      { code: ADOPTING_APP },
      {
        env: { COOKIE_SECRET: 'as before' },
        ports: { 6379: redis.port },
      },
    )
    const url = `http://localhost:${await running.port(3000)}`
    /** The app's answer, and whether the session is `ada`'s: true as long as no cookie names another. */
    const ask = async (method: string, path = '/') => {
      const response = await fetch(url + path, { method, headers: { cookie: cookieOf('ada') } })
      const isAdas = response.headers.getSetCookie().every((cookie) => cookie.startsWith(cookieOf('ada')))
      return { ...((await response.json()) as { views?: number }), isAdas }
    }
    // Two at a time: the session moves once, and keeps its data.
    const both = await Promise.all([ask('GET'), ask('GET')])
    expect(both.map(({ views }) => views).sort()).toEqual([8, expect.toBeOneOf([8, 9])])
    expect(await ask('GET')).toEqual({ views: expect.toBeOneOf([9, 10]), isAdas: true })
    expect(JSON.parse((await client.get('sess:ada')) ?? '').views).toBe(7)
    await ask('POST', '/logout')
    expect(await client.get('sess:ada')).not.toBeNull()
    expect(await ask('GET')).toEqual({ views: 1, isAdas: false })
    expect(running.output()).toBe('')
  })

  it("the manual's import command imports all sessions from Redis", async () => {
    await using redis = await startRedis()
    const { client } = redis
    for (let n = 0; n < 300; n++) await client.set(`sess:${n}`, oldSession(n))
    await client.set('something else', 'is left alone')
    const cwd = await emptyDirectory()
    const env = {
      NODE_OPTIONS: `--import ${join(ROOT, 'test/support/pages/mapped-ports.mjs')}`,
      TEST_PORTS: JSON.stringify({ 6379: redis.port }),
    }
    expect(await run('sh', ['-ec', command.code], { cwd, env })).toEqual({
      code: 0,
      stdout: 'imported: 300\n',
      stderr: '',
    })
    await rm(cwd, { recursive: true })
  })
})
