/** The real unstorage, Astro and Better Auth. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { secondaryStorage } from 'sojourn/better-auth'
import { sojournDriver } from 'sojourn/unstorage'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { buildProject, startProject } from '#support/adapters/project.js'
import { CI_APPS, CI_LIBRARIES, install } from '#support/installs/frameworks.js'
import { openRegions } from '#support/regions/region.js'
import { until } from '#support/until.js'

const installed = await install('storage', CI_LIBRARIES.storage)

/** Imports an installed package, which this repository does not have and whose types it does not know. */
const load = (name: string) => import(pathToFileURL(createRequire(join(installed!, 'package.json')).resolve(name)).href)

const ADA = { name: 'Ada', email: 'ada@example.net', password: 'a password of the tests' }

const headersOf = (response: Response) =>
  new Headers({
    cookie: response.headers
      .getSetCookie()
      .map((cookie) => cookie.split(';')[0])
      .join('; '),
  })

describe.skipIf(!installed)('frameworks that choose the keys of their sessions', () => {
  let regions: Awaited<ReturnType<typeof openRegions<'eu' | 'us'>>>
  beforeAll(async () => {
    regions = await openRegions(['eu', 'us'], { session: { idleTimeout: '30m' } })
  })
  afterAll(() => regions?.close())

  it('unstorage reads, lists and clears values of any type', async () => {
    const { createStorage } = await load('unstorage')
    const storage = createStorage({ driver: sojournDriver({ sessions: regions.eu, listed: true, ttl: 600 }) })
    const values = { 'a:object': { cart: { tea: 1 } }, 'a:list': [1, 'two'], 'a:text': 'three', 'b:number': 4 }
    for (const [key, value] of Object.entries(values)) await storage.setItem(key, value)
    for (const [key, value] of Object.entries(values)) expect(await storage.getItem(key)).toEqual(value)
    expect(await storage.getKeys('b')).toEqual(['b:number'])
    await storage.clear()
    expect(await storage.getKeys()).toEqual([])
  })

  it('Better Auth logs in and out, lists sessions, and ends them everywhere', async () => {
    const [{ betterAuth }, { memoryAdapter }] = [await load('better-auth'), await load('better-auth/adapters/memory')]
    const database = memoryAdapter({ user: [], session: [], account: [], verification: [] })
    const [eu, us] = [regions.eu, regions.us].map((sessions) =>
      betterAuth({
        baseURL: 'http://localhost',
        secret: 'signs the cookies of the tests, at length',
        database,
        emailAndPassword: { enabled: true },
        secondaryStorage: secondaryStorage({ sessions }),
      }),
    )
    const phone = headersOf(await eu.api.signUpEmail({ body: ADA, asResponse: true }))
    await until(() => us.api.getSession({ headers: phone }), 'the session in the other region')

    await regions.cut('eu', 'us')
    const [laptop, tablet] = (
      await Promise.all([eu, us, us].map((auth) => auth.api.signInEmail({ body: ADA, asResponse: true })))
    ).map(headersOf)
    regions.heal('eu', 'us')
    for (const { api } of [eu, us])
      await until(async () => (await api.listSessions({ headers: phone })).length === 4, 'logins of both regions')

    await us.api.signOut({ headers: tablet })
    for (const { api } of [eu, us])
      await until(async () => (await api.listSessions({ headers: phone })).length === 3, 'the logout')

    await eu.api.revokeSessions({ headers: laptop })
    for (const { api } of [eu, us])
      for (const headers of [phone, laptop, tablet])
        await until(async () => (await api.getSession({ headers })) === null, 'the end of all sessions')
    expect(await us.api.signInEmail({ body: ADA })).toMatchObject({ user: { email: ADA.email } })
  })
})

const astro = await buildProject('test/support/apps/astro', CI_APPS.astro)

it.skipIf(!astro)('Astro shows on the next page what a form has put into the session', async () => {
  const { url, stop } = await startProject(astro!)
  onTestFinished(stop)
  const browser = new Browser()
  await browser.request('POST', url, new URLSearchParams({ item: 'tea' }), { origin: url })
  expect(await (await browser.request('GET', url)).text()).toContain('Cart: tea')
})
