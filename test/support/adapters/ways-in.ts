/**
 * A small shop behind every way into Sojourn: each adapter, store, driver and endpoint. A test that uses the shop of
 * Next.js must mock that framework's modules with {@link nextRequests}.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { randomUUID } from 'node:crypto'
import { createServer } from 'node:http'
import { type AnyData, systemClock } from '@sojourn/core'
import { answerAsOwner, Keyspace, MemcachedDialogue, ProtocolListener, RedisDialogue } from '@sojourn/protocols'
import type { Replica } from '@sojourn/replica'
import expressSession from 'express-session'
import { secondaryStorage } from 'sojourn/better-auth'
import { SojournStore } from 'sojourn/express'
import { sessionCookie } from 'sojourn/identity'
import { session as onNext } from 'sojourn/next'
import { sojournDriver } from 'sojourn/unstorage'
import { onTestFinished } from 'vitest'
import { ADAPTERS, type App, expressSessionApp, heldIn, overFetch, overHttp, type Route } from '../browsing/apps.js'
import type { Handled } from '../browsing/handler.js'
import { ANYBODY } from '../regions/entry-point.js'
import { fieldsOf, RawClient, type Reply } from '../services/protocols.js'
import { CONTRACT_OPTIONS } from './contract.js'
import { FRAMEWORKS, type Held } from './frameworks.js'

export interface WayIn {
  /** The entry point of the package `sojourn`, or the class of an endpoint's protocol. */
  readonly entry: string
  /** True if a browser's changes need not wait, because it gets the follow cookie. */
  readonly follows?: boolean
  start(sessions: Replica): App | Promise<App>
}

type Session = Pick<Handled, 'data' | 'destroy'>

/** The paths of the shop. Each answers with the session's fields, and the names of users log them in. */
const PATHS: Record<string, (session: Session) => unknown> = {
  '/': () => {},
  '/add': (session) => {
    session.data().items = (session.data().items ?? 0) + 1
  },
  '/logout': (session) => session.destroy(),
  ...Object.fromEntries(
    ['ada', 'bob'].map((user) => [`/${user}`, (session: Session) => Object.assign(session.data(), { user })]),
  ),
}

const shop = async (url: string, session: Session): Promise<string> => {
  await PATHS[new URL(url, 'http://localhost').pathname]!(session)
  const { user, items } = session.data() ?? {}
  return JSON.stringify({ user, items })
}

/** With the query `beacon`, the response has no body. */
const route: Route = async (url, session) => {
  const body = await shop(url, session)
  return { headers: {}, ...(!url.endsWith('?beacon') && { body }) }
}

const clockOf = (sessions: Replica) => ({ ...systemClock, now: () => sessions.now() })

const adapter = (name: string, entry: string, follows = true): [string, WayIn] => [
  name,
  {
    entry,
    follows,
    start: (sessions) => ADAPTERS[name]!.start({ sessions, clock: clockOf(sessions), guestsWhenAway: false }, route),
  },
]

/** The request that `cookies()` and `headers()` of `next/headers` describe. */
export const nextRequests = new AsyncLocalStorage<{ readonly cookies: object; readonly headers: Headers }>()

const underNext = (sessions: Replica): App => {
  const { getSession } = onNext({ ...CONTRACT_OPTIONS, sessions, clock: clockOf(sessions) })
  return overFetch(({ url, headers }) => {
    const sent = new Headers()
    const pairs = (headers.get('cookie')?.split('; ') ?? []).map((pair) => pair.split('='))
    const cookies = {
      getAll: () => pairs.map(([name, value]) => ({ name, value })),
      set: ({ name, value }: AnyData) => sent.append('set-cookie', `${name}=${value}`),
    }
    return nextRequests.run({ cookies, headers }, async () => {
      const session = await getSession()
      const body = await shop(url, heldIn({ session }))
      await session.save()
      return new Response(body, { headers: sent })
    })
  })
}

const storeOf = (sessions: Replica) => new SojournStore({ sessions, clock: clockOf(sessions) })

/** express-session without Express, as on Connect or Polka. */
const underNode = (sessions: Replica): App => {
  const store = storeOf(sessions)
  const middleware = store.follow(expressSession({ store, secret: 'test', resave: false, saveUninitialized: false }))
  const answer = (request: AnyData) => {
    const destroy = () => new Promise((resolve) => request.session.destroy(resolve))
    return shop(request.url, { data: () => request.session, destroy })
  }
  const listener = (request: AnyData, response: AnyData) =>
    middleware(request, response, async () => response.end(await answer(request)))
  return overHttp(createServer(listener))
}

/** @fastify/session and koa-session, which only serve GET here. */
const otherLibraries = FRAMEWORKS.map(([name, framework]): [string, WayIn] => {
  const routeOf = (path: string) => (held: Held) => shop(path, { ...held, data: () => held.fields })
  const routes = Object.fromEntries(Object.keys(PATHS).map((path) => [path, routeOf(path)]))
  const start = async (sessions: Replica) => {
    const origin = await framework(sessions, routes, { clock: clockOf(sessions) })
    return overFetch(({ url, headers }) => fetch(origin + new URL(url).pathname, { headers }))
  }
  return [name, { entry: './express', start }]
})

/** The session API with a cookie that names the last write, as the manual shows for an app without middleware. */
const withoutMiddleware = (sessions: Replica): App => {
  const cookie = sessionCookie({ ...CONTRACT_OPTIONS.cookie, clock: clockOf(sessions) })
  return overFetch(async (request) => {
    const found = await cookie.find(request, sessions)
    const { data, body } = await runOn(request.url, found?.data)
    if (found && !data) await sessions.end(found.id)
    const saved = data && (await (found ? sessions.replace(found.id, data) : sessions.create(data)))
    const setCookie = saved ? cookie.serialize(saved, { after: saved.written }) : cookie.clear()
    return new Response(body, { headers: { 'set-cookie': setCookie } })
  })
}

/** Runs the shop on a copy of stored data. After a logout, there is no data. */
const runOn = async (url: string, stored: object | undefined) => {
  let data: AnyData = { ...stored }
  const destroy = async () => {
    data = undefined
  }
  const body = await shop(url, { data: () => data, destroy })
  return { data, body }
}

interface Keys {
  get(key: string): Promise<unknown>
  set(key: string, value: string): Promise<unknown>
  delete(key: string): Promise<unknown>
}

/**
 * A session library that keeps each session under a key.
 * @param keepsKey true to use the same key again after a logout, as PHP does
 */
const libraryOn = (keys: Keys, newKey: () => string, keepsKey = true): App =>
  overFetch(async ({ url, headers }) => {
    const sent = /sid=([\w-]+)/.exec(headers.get('cookie') ?? '')?.[1]
    const stored = sent ? ((await keys.get(sent)) as string | null) : null
    const key = sent && (stored || keepsKey) ? sent : newKey()
    const { data, body } = await runOn(url, JSON.parse(stored ?? '{}'))
    if (!data) await keys.delete(key)
    else if (JSON.stringify(data) !== (stored ?? '{}')) await keys.set(key, JSON.stringify(data))
    return new Response(body, { headers: { 'set-cookie': `sid=${key}` } })
  })

/** Serves a protocol until the end of the test. Returns a function that opens a connection. */
export const serveEndpoint = async (sessions: Replica, dialogue: typeof RedisDialogue | typeof MemcachedDialogue) => {
  const ask: AnyData = async (request: AnyData) => answerAsOwner(sessions, request)
  const keyspace = new Keyspace({ sessions, ask, peers: () => 1 })
  const listener = new ProtocolListener({ name: 'endpoint', dialogue, keyspace, tokens: ANYBODY })
  await listener.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => listener.close())
  return () => new RawClient(listener.address!.port)
}

const endpoint = (dialogue: Parameters<typeof serveEndpoint>[1], keysOf: (client: RawClient) => Keys): WayIn => ({
  entry: dialogue.name,
  start: async (sessions) => libraryOn(keysOf((await serveEndpoint(sessions, dialogue))()), randomUUID),
})

const redisStrings = (client: RawClient, prefix = ''): Keys => ({
  get: (key) => client.call('GET', prefix + key),
  set: (key, value) => client.call('SET', prefix + key, value, 'EX', 3_600),
  delete: (key) => client.call('DEL', prefix + key),
})

const redisHashes = (client: RawClient): Keys => ({
  get: async (key) => fieldsOf((await client.call('HGETALL', key)) as Reply[]).data ?? null,
  set: (key, value) =>
    Promise.all([client.call('MULTI'), client.call('HSET', key, 'data', value), client.call('EXEC')]),
  delete: (key) => client.call('DEL', key),
})

/** Creates a key with `add`, and changes it with `cas`. */
const memcachedItems = (client: RawClient): Keys => {
  const read = async (key: string) => /^VALUE \S+ 0 \d+ (\d+)\r\n(.*)/.exec(await client.say(`gets ${key}`))
  return {
    get: async (key) => (await read(key))?.[2] ?? null,
    async set(key, value) {
      const version = (await read(key))?.[1]
      const item = `${key} 0 3600 ${value.length}`
      await client.say(version ? `cas ${item} ${version}` : `add ${item}`, value)
    },
    delete: (key) => client.say(`delete ${key}`),
  }
}

const underUnstorage = (sessions: Replica): App => {
  const { getItem, setItem, removeItem } = sojournDriver({ sessions })
  return libraryOn({ get: getItem, set: setItem, delete: removeItem }, randomUUID)
}

const underBetterAuth = (sessions: Replica): App => {
  const newToken = () => randomUUID().replaceAll('-', '')
  return libraryOn(secondaryStorage({ sessions, ttl: 3_600 }), newToken, /* keepsKey */ false)
}

export const WAYS_IN: Record<string, WayIn> = {
  ...Object.fromEntries([
    adapter('Express', './express'),
    adapter('Fastify', './fastify'),
    adapter('Koa', './koa'),
    adapter('Nest', './nest'),
    adapter('Nitro', './nuxt'),
    adapter('Nitro without a socket', './nuxt'),
    adapter('Fetch', './fetch'),
    adapter('Hono', './hono'),
    adapter('SvelteKit', './sveltekit'),
    adapter('React Router', './react-router'),
    adapter("React Router's storage", './react-router', /* follows */ false),
    adapter('SojournStore', './express', /* follows */ false),
    ...otherLibraries,
  ]),
  'Next.js': { entry: './next', follows: true, start: underNext },
  'store.follow': {
    entry: './express',
    follows: true,
    start(sessions) {
      const store = storeOf(sessions)
      return expressSessionApp(store, route, (middleware) => store.follow(middleware))
    },
  },
  'store.follow on node:http': { entry: './express', follows: true, start: underNode },
  'no middleware': { entry: './identity', start: withoutMiddleware },
  unstorage: { entry: './unstorage', start: underUnstorage },
  'Better Auth': { entry: './better-auth', start: underBetterAuth },
  'Redis strings': endpoint(RedisDialogue, redisStrings),
  "PHP's keys in Redis": endpoint(RedisDialogue, (client) => redisStrings(client, 'PHPREDIS_SESSION:')),
  'Redis hashes in a transaction': endpoint(RedisDialogue, redisHashes),
  Memcached: endpoint(MemcachedDialogue, memcachedItems),
}
