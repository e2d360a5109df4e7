/** The requests of a user whose stored session is corrupt. */
import { promisify } from 'node:util'
import { systemClock } from '@sojourn/core/internal'
import { Level } from 'level'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, MINUTE_MS, serve } from '#support/adapters/express-app.js'
import { FRAMEWORKS, type Framework, type Held, type Route } from '#support/adapters/frameworks.js'
import { JsonStore } from '#support/adapters/json-store.js'
import { type Handler, sessionApp } from '#support/adapters/session-app.js'
import { openRegions } from '#support/regions/region.js'
import { rowsAt } from '#support/stores/rot.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const ROUTES: Record<string, Route> = {
  '/user': ({ fields }) => ({ user: fields.user }),
  '/browse': ({ fields }) => void Object.assign(fields, { page: 2 }),
  '/login': async (held) => {
    await held.regenerate()
    held.fields.user = 'ada'
  },
  '/logout': (held) => held.destroy(),
}

const heldBy = (request: Parameters<Handler>[0]): Held => {
  const call = (name: string) => promisify<void>((done) => void request.session[name](done))
  return {
    get fields() {
      return request.session
    },
    destroy: call('destroy'),
    regenerate: call('regenerate'),
  }
}

const handlersOf = (routes: Record<string, Route>, toHandler: (route: Route) => Handler) =>
  Object.fromEntries(Object.entries(routes).map(([path, route]) => [path, toHandler(route)]))

const middleware: Framework = async (sessions, routes) =>
  (
    await sessionApp(
      handlersOf(routes, (route) => (request) => route(heldBy(request))),
      { sessions },
    )
  ).url

const expressSession: Framework = async (sessions, routes, options) => {
  const handlers = handlersOf(
    routes,
    (route) => async (request, response) => response.json((await route(heldBy(request))) ?? {}),
  )
  return (await serve(sessions, handlers, options)).url
}

const syncWith = new JsonStore(systemClock, 60 * MINUTE_MS)
const withSync: Framework = (sessions, routes) => expressSession(sessions, routes, { syncWith })

const corruptRecords = async (location: string) => {
  const level = new Level<Buffer, string>(rowsAt(location), { keyEncoding: 'buffer' })
  for (const key of await level.keys({ gte: Buffer.from('r'), lt: Buffer.from('s') }).all())
    await level.put(key, 'corrupt')
  await level.close()
}

/** Logs a user in, stops all regions, and starts `eu` again with the session corrupt. */
const afterDamage = async (framework: Framework, names: readonly ('eu' | 'us')[] = ['eu']) => {
  const regions = await openRegions(names, { disk: true })
  onTestFinished(() => regions.close())
  const browser = new Browser()
  await browser.json('GET', `${await framework(regions.eu, ROUTES)}/login`)
  await regions.settled()
  for (const name of names) await regions.shut(name)
  await corruptRecords(regions.location('eu'))
  await regions.reopen('eu')
  const url = await framework(regions.eu, ROUTES)
  const startPeer = async () => {
    await regions.reopen('us')
    await until(() => regions.eu.status().links.us!.state === 'live', 'the link')
  }
  return { regions, browser, url, startPeer, visit: (path: string) => browser.json('GET', url + path) }
}

describe.each([
  ['the middleware', middleware],
  ['express-session', expressSession],
  ['syncWith', withSync],
  ...FRAMEWORKS,
] as const)('%s without peers', (_, framework) => {
  it.each(['/user', '/browse', '/logout'])('serves %s as to a guest, who can then log in', async (path) => {
    const { regions, visit } = await afterDamage(framework)
    expect((await visit(path)) ?? {}).toEqual({})
    expect(regions.eu.status().totals.corrupt).toBeGreaterThan(0)
    await visit('/login')
    expect(await visit('/user')).toEqual({ user: 'ada' })
  })
})

describe.each([
  ['the middleware', middleware],
  ['express-session', expressSession],
] as const)('%s with a peer', (_, framework) => {
  it('keeps the cookie until the peer is back and repairs the session', async () => {
    const { browser, url, visit, startPeer } = await afterDamage(framework, ['eu', 'us'])
    expect((await browser.request('GET', `${url}/browse`)).status).toBe(500)
    await startPeer()
    expect(await visit('/user')).toEqual({ user: 'ada' })
  })

  it("serves a guest if the peer's copy is corrupt, too", async () => {
    const { regions, visit, startPeer } = await afterDamage(framework, ['eu', 'us'])
    await corruptRecords(regions.location('us'))
    await startPeer()
    expect(await visit('/user')).toEqual({})
  })
})
