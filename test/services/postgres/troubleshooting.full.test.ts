/** Stages each cause of a logout and of a slow request in docs/operations/monitoring.md, and reads its signs. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { setTimeout as work } from 'node:timers/promises'
import express from 'express'
import { Registry } from 'prom-client'
import { openRegion, type RegionOptions } from 'sojourn'
import { session } from 'sojourn/express'
import { registerMetrics } from 'sojourn/metrics'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { commandHere } from '#support/processes/command-here.js'
import { openProxy, type TcpProxy } from '#support/regions/proxy.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { until } from '#support/until.js'

const DELAY_MS = 1_000
const opened = new Opened()

/** Starts a region with its app. Below /rekeyed, the app has another cookie key. */
const startShop = async (options: RegionOptions & { location: string }) => {
  const sessions = opened.add(await openRegion({ secret: SECRET, shards: 1, ...options }))
  const registry = new Registry()
  registerMetrics(sessions, registry)
  const withKey = (letter: string) =>
    session({ sessions, cookie: { keys: [letter.repeat(40)] }, subject: ({ user }) => user, lock: true })
  const app = express().use('/rekeyed', withKey('b')).use(withKey('a'))
  app.use(async (req, res) => {
    const { user, ms = 0, write, others } = req.query
    if (user) Object.assign(req.session, { user })
    await work(Number(ms))
    if (write) await Object.assign(req.session, { at: performance.now() }).save({ write } as never)
    if (others) await sessions.endOthers(req.session.id, { reason: 'revoked' })
    res.json(Reflect.get(req.session, 'user') ?? null)
  })
  const server = app.listen(0, '127.0.0.1')
  opened.add({ close: async () => void server.close() })
  await once(server, 'listening')
  const get = (path: string, cookie = '') =>
    fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, { headers: { cookie } })
  const samples = async () =>
    new Map(
      [...(await registry.metrics()).matchAll(/^(\w\S+) (.+)$/gm)].map(([, name, value]) => [name!, Number(value)]),
    )
  return {
    sessions,
    get,
    logIn: async (query: string) => (await get(`/?${query}`)).headers.getSetCookie()[0]!.split(';')[0]!,
    async command(line: string) {
      const args = [...line.split(' '), '--json', '--location', options.location]
      return JSON.parse((await commandHere(args, { SOJOURN_SECRET: SECRET })).stdout)
    },
    /** Returns the series that rise during some requests, with their increases. */
    async increasesDuring(requests: () => Promise<unknown>) {
      const before = await samples()
      await requests()
      const increases = [...(await samples())].map(([name, value]) => [name, value - (before.get(name) ?? 0)] as const)
      return new Map(increases.filter(([, increase]) => increase > 0))
    },
  }
}

describe.skipIf(!(await hasPostgres()))('the recipes of the manual', { timeout: 240_000 }, () => {
  let eu: Awaited<ReturnType<typeof startShop>>
  let us: typeof eu
  let database: TcpProxy
  let link: TcpProxy
  const isLive = async () => (await us.command('status')).regions.us.replica.links.eu?.state === 'live'
  const linked = () => until(isLive, 'the link')

  beforeAll(async () => {
    const postgres = await PostgresServer.start()
    opened.add({ close: () => postgres[Symbol.asyncDispose]() })
    database = opened.add(await openProxy({ host: '127.0.0.1', port: postgres.port }))
    const shared = {
      archive: { to: postgres.url, keep: '30d' },
      processes: { host: '127.0.0.1', lease: '30s' },
      consistency: { timeout: '10s' },
    } as const
    const location = Object.assign(new URL(postgres.url), { port: new URL(database.url).port }).href
    eu = await startShop({
      ...shared,
      region: 'eu',
      location,
      listen: { host: '127.0.0.1', port: 0 },
      peers: { us: null },
    })
    link = opened.add(await openProxy(eu.sessions.address!))
    us = await startShop({ ...shared, region: 'us', location: await temporary(), peers: { eu: link.url } })
    await linked()
  }, 240_000)
  afterAll(() => opened.close().then(closeOpened), 120_000)

  const reasonsOf = async (user: string): Promise<string[]> =>
    (await eu.command(`archive find --subject ${user} --since 7d`)).entries.map(
      ({ reason }: { reason: string }) => reason,
    )

  /** Sends the request that finds the user logged out, and collects the signs of the first recipe. */
  const signsOf = async (user: string, cookie: string, path = '/') => {
    const risen = await us.increasesDuring(async () => expect(await (await us.get(path, cookie)).json()).toBeNull())
    const liveIn = async (shop: typeof eu) => (await shop.command(`sessions --subject ${user}`)).sessions.length
    return {
      archived: [...new Set(await reasonsOf(user))],
      live: [await liveIn(eu), await liveIn(us)],
      rejected: [...risen.keys()].flatMap((name) => /rejected_cookies_total{reason="(\w+)/.exec(name)?.[1] ?? []),
    }
  }

  it('an idle expiry is in the archive as idle', async () => {
    const cookie = await eu.logIn('user=ada&write=all')
    await eu.sessions.touch(cookie.split(/[=!]/)[1]!, { idleTimeout: '1s' })
    await until(async () => (await reasonsOf('ada')).length, 'the entry')
    expect(await signsOf('ada', cookie)).toEqual({ archived: ['idle'], live: [0, 0], rejected: ['no_session'] })
  })

  it('a logout on another device is in the archive as revoked', async () => {
    const cookie = await eu.logIn('user=bob&write=all')
    await eu.get('/?others=end', await eu.logIn('user=bob&write=all'))
    await until(async () => (await reasonsOf('bob')).length, 'the entry')
    expect(await signsOf('bob', cookie)).toEqual({ archived: ['revoked'], live: [1, 1], rejected: ['no_session'] })
  })

  it('after a changed key, the session is live everywhere, and its signature is rejected', async () => {
    const cookie = await eu.logIn('user=cy&write=all')
    expect(await signsOf('cy', cookie, '/rekeyed')).toEqual({ archived: [], live: [1, 1], rejected: ['signature'] })
  })

  it('a lagging region lacks the session, and its link is not live', async () => {
    link.stall()
    onTestFinished(async () => {
      link.flow()
      await linked()
    }, 120_000)
    expect(await signsOf('di', await eu.logIn('user=di'))).toEqual({
      archived: [],
      live: [1, 0],
      rejected: ['no_session'],
    })
    await until(async () => !(await isLive()), 'the status')
  })

  /** Returns the operations whose mean duration is high, as the queries of the second recipe do. */
  const slowDuring = async (requests: () => Promise<unknown>) => {
    const risen = await eu.increasesDuring(requests)
    return (
      [...risen]
        .filter(([name, seconds]) => (1_000 * seconds) / risen.get(name.replace('_sum', '_count'))! > 0.8 * DELAY_MS)
        .flatMap(
          ([name]) =>
            /_sum{(?:operation="(\w+)",level="(\w+)|what="(append))/.exec(name)?.slice(1).join(' ').trim() ?? [],
        )
        // Timing decides if a request renews its session.
        .filter((name) => !name.startsWith('touch'))
        .sort()
    )
  }

  it('a slow request slows only the lock of the next one', async () => {
    const cookie = await eu.logIn('user=ed&write=all')
    const tab = () => eu.get(`/?write=majority&ms=${3 * DELAY_MS}`, cookie)
    expect(await slowDuring(() => Promise.all([tab(), tab()]))).toEqual(['lock none'])
  })

  it.each([
    ['link slows only quorums', () => link, ['replace majority']],
    ['database slows the storage and all writes', () => database, ['append', 'replace local', 'replace majority']],
  ])('a slow %s', async (_, proxy, slow) => {
    const cookie = await eu.logIn('user=flo')
    onTestFinished(proxy().spoil('back', { kind: 'delay', ms: DELAY_MS }))
    const writeTwice = () => eu.get('/?write=local', cookie).then(() => eu.get('/?write=majority', cookie))
    expect(await slowDuring(writeTwice)).toEqual(slow)
  })
})
