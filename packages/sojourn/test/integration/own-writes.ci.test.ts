/** Every way into Sojourn, without options, in two regions whose link is slower than the user. */
import { readFileSync } from 'node:fs'
import * as protocols from '@sojourn/protocols'
import { sojournDriver } from 'sojourn/unstorage'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { nextRequests, serveEndpoint, WAYS_IN, type WayIn } from '#support/adapters/ways-in.js'
import { ADAPTERS, type App } from '#support/browsing/apps.js'
import { type ClusterPlan, openSlowCluster } from '#support/simulation/slow-cluster.js'

vi.mock('next/headers.js', () => ({
  cookies: async () => nextRequests.getStore()!.cookies,
  headers: async () => nextRequests.getStore()!.headers,
}))
vi.mock('next/cache.js', () => ({ io: undefined }))
vi.mock('next/server.js', () => ({ after() {} }))

const ROUND_TRIP_MS = 80

/** The entry points that have no part in a request's reads and writes, besides the session API. */
const OTHER_ENTRY_POINTS = '. ./automerge ./devices ./edge ./engines ./events ./metrics ./region ./package.json'

interface Client {
  readonly isBrowser: boolean
  /** Returns the cookies that reach the app afterwards, as `name=value`. */
  keep(held: readonly string[], received: readonly string[]): readonly string[]
}

const nameOf = (pair: string) => pair.split('=', 1)[0]

const inJar: Client['keep'] = (held, received) =>
  [...new Map([...held, ...received].map((pair) => [nameOf(pair), pair])).values()].filter((pair) => !/=$/.test(pair))

const CLIENTS = {
  'a browser': { isBrowser: true, keep: inJar },
  'a browser behind a filter': {
    isBrowser: true,
    keep: (held, received) => inJar(held, received).filter((pair) => !nameOf(pair)!.includes('follow')),
  },
  // koa-session's signature is a further cookie, without which no store would work.
  'a client that keeps one cookie': {
    isBrowser: false,
    keep: (held, received) =>
      received.length === 0 ? held : inJar([], received.slice(received.at(-1)!.includes('.sig=') ? -2 : -1)),
  },
} satisfies Record<string, Client>

const openCluster = async (levels?: Pick<ClusterPlan, 'read' | 'write'>) => {
  const distancesMs = [ROUND_TRIP_MS / 4, ROUND_TRIP_MS / 4]
  const cluster = await openSlowCluster({ distancesMs, way: 'embedded', ...levels })
  onTestFinished(() => cluster[Symbol.asyncDispose]())
  await cluster.settled()
  const roundTripsOf = async (work: () => Promise<unknown>) => {
    const startedAt = cluster.now()
    await work()
    return Math.round((cluster.now() - startedAt) / ROUND_TRIP_MS)
  }
  return { ...cluster, roundTripsOf }
}

const openShops = async (way: WayIn, { isBrowser, keep }: Client, levels?: Parameters<typeof openCluster>[0]) => {
  const cluster = await openCluster(levels)
  const [eu, us] = (await Promise.all(cluster.replicas.map(way.start))) as [App, App]
  let held: readonly string[] = []
  const send = async (app: App, path: string) => {
    const headers = {
      ...(held.length > 0 && { cookie: held.join('; ') }),
      ...(isBrowser && { 'sec-fetch-site': 'same-origin', origin: 'http://localhost' }),
    }
    const { status, cookies, body } = await app({ method: 'POST', path, headers })
    expect(status, `${path}: ${body}`).toBe(body ? 200 : 204)
    held = keep(
      held,
      cookies.map((line) => line.split(';', 1)[0]!),
    )
    return body && JSON.parse(body)
  }
  return { ...cluster, eu, us, send, cookies: () => held }
}

it('[QUO-8] every entry point, adapter and protocol is among the ways in', () => {
  const { exports } = JSON.parse(readFileSync(new URL('../../../../package.json', import.meta.url), 'utf8'))
  const dialogues = Object.keys(protocols).filter((name) => name.endsWith('Dialogue'))
  const covered = new Set([...Object.values(WAYS_IN).map(({ entry }) => entry), ...OTHER_ENTRY_POINTS.split(' ')])
  expect(covered).toEqual(new Set([...Object.keys(exports), ...dialogues]))
  expect(Object.keys(WAYS_IN)).toEqual(expect.arrayContaining(Object.keys(ADAPTERS)))
})

describe.each(Object.entries(WAYS_IN))('%s', (_, way) => {
  it.each(Object.entries(CLIENTS))('[QUO-8] %s reads its own writes in alternating regions', async (_, client) => {
    const { eu, us, send, settled } = await openShops(way, client)
    for (let count = 0; count < 10; count++) await send(count % 2 === 0 ? eu : us, '/add')
    expect(await send(eu, '/')).toEqual({ items: 10 })
    await send(eu, '/ada')
    expect(await send(us, '/')).toEqual({ items: 10, user: 'ada' })
    await send(us, '/logout')
    expect(await send(eu, '/')).toEqual({})
    await send(eu, '/bob')
    expect(await send(us, '/add')).toEqual({ items: 1, user: 'bob' })
    await settled()
    for (const app of [eu, us]) expect(await send(app, '/')).toEqual({ items: 1, user: 'bob' })
  })

  const isSessionApi = way.entry === './identity'
  it.each([
    ['by default', undefined, way.follows || isSessionApi ? 0 : 1],
    ["with write: 'local'", { write: 'local' } as const, 0],
  ])("[QUO-8] %s, a browser's read waits for nobody, and its change as long as it must", async (_, levels, trips) => {
    const { eu, send, roundTripsOf } = await openShops(way, CLIENTS['a browser'], levels)
    for (const path of ['/add', '/add']) await send(eu, path)
    expect([await roundTripsOf(() => send(eu, '/add')), await roundTripsOf(() => send(eu, '/'))]).toEqual([trips, 0])
  })
})

it.each(['Express', 'SojournStore'])('[QUO-8] with %s, a new session does not wait', async (name) => {
  const { eu, send, roundTripsOf } = await openShops(WAYS_IN[name]!, CLIENTS['a client that keeps one cookie'])
  expect(await roundTripsOf(() => send(eu, '/ada'))).toBe(0)
})

it.each(['Express', 'store.follow'])("[QUO-8] with %s, the session's cookie comes first", async (name) => {
  const { eu, send, cookies } = await openShops(WAYS_IN[name]!, CLIENTS['a browser'])
  await send(eu, '/add')
  expect(cookies().map(nameOf)).toEqual([expect.stringContaining('sid'), expect.stringContaining('follow')])
})

it("[QUO-8] in Nitro without a socket, a response without a body names the browser's write in advance", async () => {
  const { eu, us, send, settled, cookies } = await openShops(WAYS_IN['Nitro without a socket']!, CLIENTS['a browser'])
  await send(eu, '/add')
  await settled()
  await send(eu, '/add?beacon')
  // No real position has a sequence of ten digits.
  expect(cookies()).toContainEqual(expect.stringMatching(/^follow\..*\.\w{10}$/))
  expect(await send(us, '/')).toEqual({ items: 2 })
})

describe('[QUO-8] parallel saves of one key wait together', () => {
  const values = [...'abcdefgh']

  it.each(['Express', 'SojournStore'])('with %s', async (name) => {
    const { eu, send, roundTripsOf } = await openShops(WAYS_IN[name]!, CLIENTS['a browser behind a filter'])
    await send(eu, '/add')
    expect(await roundTripsOf(() => Promise.all(['/add', '/add', '/add'].map((path) => send(eu, path))))).toBe(1)
  })

  it('with unstorage', async () => {
    const { replicas, roundTripsOf } = await openCluster()
    const [eu, us] = replicas.map((sessions) => sojournDriver({ sessions, ttl: 3_600 }))
    expect(await roundTripsOf(() => Promise.all(values.map((value) => eu!.setItem('key', value))))).toBe(1)
    expect(await us!.getItem('key')).toBe(values.at(-1))
    expect(await roundTripsOf(() => eu!.setItem('key', values.at(-1)!, { ttl: 7_200 }))).toBe(0)
  })

  it('at an endpoint, where a miss asks once, and a renewal and a lock do not wait', async () => {
    const { replicas, roundTripsOf } = await openCluster()
    const client = (await serveEndpoint(replicas[0]!, protocols.RedisDialogue))()
    expect(await roundTripsOf(() => Promise.all(values.map((value) => client.call('SET', 'key', value))))).toBe(1)
    expect(await roundTripsOf(() => client.call('GET', 'other'))).toBe(1)
    for (const command of ['EXPIRE key 60', 'SET key h EX 600', 'SET key_LOCK 1 NX'])
      expect(await roundTripsOf(() => client.call(...command.split(' '))), command).toBe(0)
  })
})

it.each(['MGET', 'EXISTS', 'WATCH', 'get'])(
  '[CATCH-11] %s asks about all its missing keys in one round trip',
  async (name) => {
    const { replicas, roundTripsOf } = await openCluster()
    const isRedis = name !== 'get'
    const client = (
      await serveEndpoint(replicas[0]!, isRedis ? protocols.RedisDialogue : protocols.MemcachedDialogue)
    )()
    const words = [name, ...Array.from({ length: 20 }, (_, number) => `missing${number}`)]
    expect(await roundTripsOf(() => (isRedis ? client.call(...words) : client.say(words.join(' '))))).toBe(1)
  },
)

// The first number exceeds `maxInFlight`. HMGET otherwise runs alone, because its reply can be large.
it.each([
  [200, 'GET', []],
  [10, 'HMGET', ['field']],
])('[CATCH-11] %i %s commands on one connection miss their keys in one round trip', async (length, name, fields) => {
  const { replicas, roundTripsOf } = await openCluster()
  const client = (await serveEndpoint(replicas[0]!, protocols.RedisDialogue))()
  const missAll = () => Promise.all(Array.from({ length }, (_, number) => client.call(name, `k${number}`, ...fields)))
  expect(await roundTripsOf(missAll)).toBe(1)
})
