/** The metric of cookies that open no session, with Sojourn's middleware and with express-session. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { sessionCookie } from '@sojourn/identity'
import express, { type RequestHandler } from 'express'
import expressSession from 'express-session'
import { Registry } from 'prom-client'
import { openRegion, type Region } from 'sojourn'
import { SojournStore, session } from 'sojourn/express'
import { registerMetrics } from 'sojourn/metrics'
import { expect, it, onTestFinished } from 'vitest'

const KEY = 'a'.repeat(40)
const OTHER_KEY = 'b'.repeat(40)

const MIDDLEWARE: Record<string, (sessions: Region, keys: string[]) => RequestHandler> = {
  "Sojourn's middleware": (sessions, keys) => session({ sessions, cookie: { keys } }),
  'express-session': (sessions, secret) =>
    expressSession({
      store: new SojournStore({ sessions }),
      name: 'shop',
      secret,
      resave: false,
      saveUninitialized: false,
    }),
}

const openMeasured = async () => {
  const sessions = await openRegion({ region: 'eu', location: ':memory:', session: { idleTimeout: '1h' } })
  onTestFinished(() => sessions.close())
  const registry = new Registry()
  registerMetrics(sessions, registry)
  const read = async () => (await registry.getSingleMetric('sojourn_rejected_cookies_total')!.get()).values
  /** Returns a reason for each cookie that `work` has rejected. */
  const reasonsOf = async (work: () => unknown) => {
    const before = await read()
    await work()
    return (await read()).flatMap(({ labels, value }, at) => Array(value - before[at]!.value).fill(labels.reason))
  }
  return { sessions, reasonsOf }
}

it.each(Object.entries(MIDDLEWARE))('%s counts a changed key apart from an ended session', async (_, create) => {
  const { sessions, reasonsOf } = await openMeasured()
  let middleware = create(sessions, [KEY])
  const server = express()
    .use((req, res, next) => middleware(req, res, next))
    .use((req, res) => void res.json(Object.assign(req.session, { seen: true }).seen))
    .listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const visit = async (cookie: string) => {
    const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, {
      headers: { cookie },
    })
    await response.text()
    return response.headers.getSetCookie()[0]?.split(';')[0]
  }
  const cookie = (await visit(''))!
  for (const harmless of ['', 'theme=s%3Adark.signature', cookie])
    expect(await reasonsOf(() => visit(harmless))).toEqual([])
  middleware = create(sessions, [OTHER_KEY])
  expect(await reasonsOf(() => Promise.all([cookie, cookie].map(visit)))).toEqual(['signature', 'signature'])
  middleware = create(sessions, [OTHER_KEY, KEY])
  expect(await reasonsOf(() => visit(cookie))).toEqual([])
  await sessions.endAll()
  expect(await reasonsOf(() => visit(cookie))).toEqual(['no_session'])
})

it('sessionCookie counts a malformed cookie, unless it is empty or another one opens a session', async () => {
  const { sessions, reasonsOf } = await openMeasured()
  const cookie = sessionCookie({ keys: [KEY] })
  const [valid] = cookie.serialize(await sessions.create({})).split(';')
  const reasonsFor = (header: string) => reasonsOf(() => cookie.find({ cookie: header }, sessions))
  expect(await reasonsFor('__Host-sid=!!!!!')).toEqual(['malformed'])
  expect(await reasonsFor('__Host-sid=')).toEqual([])
  expect(await reasonsFor(`__Host-sid=!!!!!; ${valid}`)).toEqual([])
  await sessions.endAll()
  expect(await reasonsFor(valid!)).toEqual(['no_session'])
})
