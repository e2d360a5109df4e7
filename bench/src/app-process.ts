/** One process of the README's app, with a login and a route that only reads, on one of several stores. */
import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { Region, RegionOptions } from '@sojourn/region'
import express, { type Request, type RequestHandler } from 'express'
import type { Store } from 'express-session'
import { answerCalls } from './child.js'
import { importPacked, packedUrl } from './packed.js'
import { renewOnlyOnRequest, TOUCH_GRANULARITY_MS } from './renewals.js'
import { cartLine, SECRET, type SessionData, SIZES, type Size, sessionData } from './session-data.js'
import { until } from './until.js'

export type AppStore =
  | {
      readonly kind: 'session()' | 'SojournStore' | 'production'
      readonly options: RegionOptions
      readonly follow?: boolean | undefined
    }
  | { readonly kind: 'connect-pg-simple'; readonly url: string }
  | { readonly kind: 'server'; readonly url: string; readonly token: string }
  /** With `replicaPort`, sessions are read there. */
  | { readonly kind: 'redis'; readonly port: number; readonly replicaPort?: number | undefined }

/** The checkout whose Sojourn this app uses. */
const CHECKOUT = process.argv[2]!
const require = createRequire(join(CHECKOUT, 'package.json'))
const expressSession: typeof import('express-session') = require('express-session')

let region: Region | undefined
/** The region, or the client of a server. Undefined for other stores. */
let sojourn: Pick<Region, 'get'> | undefined

const behindExpressSession = (store: Store): RequestHandler =>
  expressSession({ secret: SECRET, store, resave: false, saveUninitialized: false })

const subject = (data: Partial<SessionData>) => data.user

const redisStore = async (port: number) => {
  const [{ RedisStore }, { createClient }] = await Promise.all([import('connect-redis'), import('redis')])
  // Requests report the failures.
  const client = createClient({ url: `redis://127.0.0.1:${port}` }).on('error', () => {})
  return new RedisStore({ client: await client.connect() })
}

const pgSimpleStore = async (conString: string): Promise<Store> => {
  const PgStore = require('connect-pg-simple')(expressSession)
  const store = new PgStore({ conString, createTableIfMissing: true })
  // The first call creates the table, which fails if two workers do it at once.
  await promisify(store.get.bind(store))('nobody')
  return store
}

/** Loads only the libraries of this store, as an app would. */
const middlewareOf = async (store: AppStore, hasRenewals: boolean): Promise<RequestHandler> => {
  if (store.kind === 'redis') {
    const primary = await redisStore(store.port)
    if (store.replicaPort !== undefined) {
      const replica = await redisStore(store.replicaPort)
      primary.get = replica.get.bind(replica)
    }
    return behindExpressSession(primary)
  }
  if (store.kind === 'connect-pg-simple') return behindExpressSession(await pgSimpleStore(store.url))
  const { session, SojournStore } = await importPacked<typeof import('@sojourn/middleware/express')>(
    CHECKOUT,
    'express',
  )
  if (store.kind === 'server') {
    const { connect } = await importPacked<typeof import('@sojourn/client')>(CHECKOUT, 'index')
    const client = await connect({ url: store.url, token: store.token })
    sojourn = client
    return behindExpressSession(new SojournStore({ sessions: client, subject }))
  }
  const { openRegion } = await importPacked<typeof import('@sojourn/region')>(CHECKOUT, 'index')
  const sessions = await openRegion({
    ...store.options,
    secret: SECRET,
    ...(hasRenewals && { session: { touchGranularity: TOUCH_GRANULARITY_MS } }),
  })
  region = sessions
  sojourn = sessions
  if (store.kind === 'SojournStore') return behindExpressSession(new SojournStore({ sessions, subject }))
  if (store.kind === 'session()') return session({ sessions, subject, follow: store.follow })
  const { registerMetrics } = await importPacked<typeof import('@sojourn/region/admin')>(CHECKOUT, 'metrics')
  const { register }: typeof import('prom-client') = require('prom-client')
  registerMetrics(sessions, register)
  return session({ sessions, cookie: { keys: sessions.cookieKeys }, subject, merge: ['/lines'] })
}

const dataOf = (req: Request) => req.session as Partial<SessionData>

const countView: RequestHandler = (req, res) => {
  dataOf(req).views = (dataOf(req).views ?? 0) + 1
  res.json({ views: dataOf(req).views })
}

const showViews: RequestHandler = (req, res) => {
  const { views } = dataOf(req)
  if (views === undefined) res.sendStatus(401)
  else res.json({ views })
}

/** Blocks the thread without using a core, so that two cores can stand for many machines. */
const block = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

const render: RequestHandler = (req, _res, next) => {
  block(Number(req.params.ms))
  next()
}

let addedLines = 0

/** Adds a line to a cart of even length. The next call changes that line, and the third removes it. */
const editOneLine = (lines: ReturnType<typeof cartLine>[]): void => {
  if (lines.length % 2 === 0) lines.push(cartLine(1_000 + addedLines++))
  else if (lines.at(-1)!.quantity === 1) lines.at(-1)!.quantity++
  else lines.pop()
}

const methods = {
  /** Returns the port. @param hasRenewals true if `/renew` is to write a renewal, and no other read */
  async open(store: AppStore, hasRenewals: boolean): Promise<number> {
    // Otherwise, Express logs each request that fails in a region that is cut off.
    const app = express().set('env', 'test')
    const middleware = await middlewareOf(store, hasRenewals)
    if (hasRenewals && sojourn) {
      const { LazySession } = await import(packedUrl(CHECKOUT, 'chunks/session-data.js'))
      app.use(renewOnlyOnRequest(LazySession, region))
    }
    app.use(middleware)
    app.get('/', countView)
    app.get('/read', showViews)
    app.get('/renew', showViews)
    app.get('/line', (req, res) => {
      editOneLine((req.session as unknown as (typeof SIZES)['cart of 10']).lines)
      res.json({ views: dataOf(req).views })
    })
    app.get('/login', (req, res) => {
      const more = structuredClone(SIZES[req.query.size as Size])
      res.json({ views: Object.assign(req.session, sessionData(Number(req.query.user)), more).views })
    })
    app.get('/write/:ms', render, countView)
    app.get('/read/:ms', render, showViews)
    app.get('/expiry', async (req, res) => {
      res.json({ expiresAt: (await sojourn!.get(req.sessionID))!.expiresAt })
    })
    const server = app.listen(0, '127.0.0.1')
    // Connections stay open while other contenders have their turn.
    server.keepAliveTimeout = 0
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  },
  block,
  healthy: (): Promise<void> => until('the region to be healthy', () => region?.health().isHealthy !== false),
  /** Returns the pid of the keeper that runs the store, if this worker has started it. */
  keeperPid(): number | undefined {
    const { keeper, shards } = region?.status() ?? {}
    return shards?.some(({ process }) => process === keeper?.id) ? keeper?.pid : undefined
  },
  /** Does what the production app does at SIGTERM. */
  async stop(drainMs: number): Promise<void> {
    region?.drain()
    await pause(drainMs)
    await region?.close()
  },
  /** Waits until the region has links to all of its peers. */
  linked: (): Promise<void> =>
    until('the links between the regions', () => {
      const links = region?.status().shards.flatMap(({ replica }) => Object.values(replica!.links)) ?? []
      return links.every(({ state }) => state === 'live')
    }),
}

export type AppMethods = typeof methods

answerCalls(methods)
