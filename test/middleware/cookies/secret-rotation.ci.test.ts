/** An Express app that signs its cookies with the keys of its region, begins to sign, and rotates its secret. */
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type AnyData, systemClock } from '@sojourn/core/internal'
import type { MiddlewareOptions } from '@sojourn/middleware'
import { openRegion, type RegionOptions } from '@sojourn/region'
import { registerMetrics } from '@sojourn/region/admin'
import express from 'express'
import { Registry } from 'prom-client'
import { session } from 'sojourn/express'
import { beforeEach, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'

const [OLD, NEW] = ['the secret of the region until today', 'the secret of the region from tomorrow']

let location: string
let aheadMs: number
const clock = { ...systemClock, now: () => systemClock.now() + aheadMs }

beforeEach(async () => {
  location = await mkdtemp(join(tmpdir(), 'sojourn-secret-'))
  aheadMs = 0
  onTestFinished(() => rm(location, { recursive: true, force: true }))
})

/** Lets enough time pass that the next request renews its session. */
const awaitRenewal = () => {
  aheadMs += 5 * 60_000
}

/** Starts one instance of the app. */
const start = async (options: Partial<RegionOptions>, more: Partial<MiddlewareOptions> = {}) => {
  const sessions = await openRegion({ region: 'eu', location, shards: 1, ports: { clock }, ...options })
  const app = express().use(session({ sessions, subject: (data) => data.user, ...more }))
  app.get('/login', (req: AnyData, res) => res.json(Object.assign(req.session, { user: 'ada' }).user))
  app.get('/', (req: AnyData, res) => res.json(req.session.user ?? null))
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await Promise.all([stop(), sessions.close()])))
  const get = (path: string, cookie: string) => fetch(url + path, { headers: { cookie } })
  const cookieIn = (response: Response, kept = '') => response.headers.getSetCookie()[0]?.split(';')[0] ?? kept
  return {
    sessions,
    login: async () => cookieIn(await get('/login', '')),
    renew: async (cookie: string) => cookieIn(await get('/', cookie), cookie),
    usersOf: (...cookies: string[]) => Promise.all(cookies.map(async (cookie) => (await get('/', cookie)).json())),
  }
}

it('with cookieKeys, an id opens its session only with a valid signature', async () => {
  const app = await start({ secret: OLD })
  const cookie = await app.login()
  const [bare] = cookie.split('!')
  const forged = cookie.replace(/[^!]+$/, 'A'.repeat(43))
  expect(await app.usersOf(cookie, bare!, forged)).toEqual(['ada', null, null])
})

it('cookieKeys are the same in every region and version, and undefined without a secret', async () => {
  await using keyed = await openRegion({ region: 'us', location: ':memory:', secret: OLD, subjectKey: NEW })
  await using keyless = await openRegion({ region: 'us', location: ':memory:', acceptedSecret: OLD })
  // From `openssl kdf`.
  expect(keyed.cookieKeys!.map((key) => Buffer.from(key).toString('hex'))).toEqual([
    '8d6bd02366225f9e4dc6fca395220a9ee7dba0f6638d079508f38a27154be077',
  ])
  expect(keyless.cookieKeys).toBeUndefined()
})

it('a rolling deploy with acceptUnsigned starts signing cookies without logging an active user out', async () => {
  const before = await start({ secret: OLD }, { signed: false })
  const during = await start({ secret: OLD }, { cookie: { acceptUnsigned: true } })
  const [unsigned, fresh] = [await before.login(), await during.login()]
  for (const app of [before, during]) expect(await app.usersOf(unsigned, fresh)).toEqual(['ada', 'ada'])

  awaitRenewal()
  const renewed = await during.renew(unsigned)
  const after = await start({ secret: OLD })
  expect(await after.usersOf(renewed, fresh, unsigned)).toEqual(['ada', 'ada', null])
})

it('a rolling rotation of the secret logs no active user out, and then refuses cookies of the old secret', async () => {
  let app = await start({ secret: OLD })
  const first = await app.login()
  let cookies = [first]
  const steps = [{ secret: OLD, acceptedSecret: NEW }, { secret: NEW, acceptedSecret: OLD }, { secret: NEW }]
  for (const step of steps) {
    const next = await start({ ...step, subjectKey: OLD })
    cookies.push(await app.login(), await next.login())
    for (const each of [app, next]) expect(await each.usersOf(...cookies)).toEqual(cookies.map(() => 'ada'))
    await app.sessions.close()
    app = next
    awaitRenewal()
    cookies = await Promise.all(cookies.map(app.renew))
  }
  expect(await app.usersOf(first, cookies[0]!)).toEqual([null, 'ada'])
  await app.sessions.endSubject('ada')
  expect(await app.usersOf(...cookies)).toEqual(cookies.map(() => null))
})

it('a metric counts each request whose cookie the old secret has signed', async () => {
  const before = await start({ secret: OLD })
  const old = await before.login()
  await before.sessions.close()
  const app = await start({ secret: NEW, acceptedSecret: OLD, subjectKey: OLD })
  const registry = new Registry()
  registerMetrics(app.sessions, registry)
  const uses = async () => (await registry.getSingleMetric('sojourn_old_key_cookies_total')!.get()).values[0]!.value
  const [usesBefore, fresh] = [await uses(), await app.login()]
  expect(await app.usersOf(old, fresh, old, fresh)).toEqual(Array(4).fill('ada'))
  expect((await uses()) - usesBefore).toBe(2)
})
