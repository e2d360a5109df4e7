/** Express apps with express-session and a Sojourn store, and helpers that make their requests overlap. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { SessionApi } from '@sojourn/core'
import { SojournStore, type SojournStoreOptions } from '@sojourn/middleware/express'
import express, { type NextFunction, type Request, type RequestHandler, type Response } from 'express'
import session, { type SessionOptions } from 'express-session'
import { expect } from 'vitest'
import { openRegions, type Regions, type SteppedClock } from '../regions/region.js'
import { Browser } from './browser.js'

declare module 'express-session' {
  interface SessionData {
    user?: string
    views?: number
    fields?: Record<string, unknown>
  }
}

export const MINUTE_MS = 60_000
const closers: (() => Promise<unknown>)[] = []

/** Closes everything that was opened here, for `afterEach`. */
export const closeOpened = async (): Promise<void> => {
  for (const close of closers.splice(0).reverse()) await close()
}

export const regionsOf = async <const N extends string>(
  names: readonly N[],
  options: Parameters<typeof openRegions<N>>[1] = {},
): Promise<Regions<N>> => {
  const regions = await openRegions(names, options)
  closers.push(() => regions.close())
  return regions
}

interface AppOptions extends Omit<SojournStoreOptions, 'sessions'> {
  readonly session?: Partial<SessionOptions>
}

/** An Express app for a region, with routes by path. */
export const serve = async (sessions: SessionApi, routes: Record<string, RequestHandler>, options: AppOptions = {}) => {
  const { session: sessionOptions, ...storeOptions } = options
  const errors: unknown[] = []
  const app = express()
  app.use(
    session({
      name: 'sid',
      secret: 'signs the cookies of the tests',
      store: new SojournStore({ sessions, ...storeOptions }),
      resave: false,
      saveUninitialized: false,
      ...sessionOptions,
    }),
  )
  for (const [path, route] of Object.entries(routes)) app.get(path, route)
  app.use((error: unknown, _req: Request, res: Response, next: NextFunction) => {
    errors.push(error)
    if (res.headersSent) next(error)
    else res.status(500).json({ error: String(error) })
  })
  const server: Server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  closers.push(async () => {
    server.closeAllConnections()
    server.close()
    await once(server, 'close')
  })
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, errors }
}

export const show: RequestHandler = (req, res) =>
  void res.json({ ...req.session, id: req.sessionID, cookie: undefined })
export const login: RequestHandler = (req, res) => {
  req.session.user = 'ada'
  res.json({ id: req.sessionID })
}
export const view: RequestHandler = (req, res) => {
  req.session.views = (req.session.views ?? 0) + 1
  res.json({})
}

/** A gate that opens when `count` callers are waiting. */
export const gate = (count: number) => {
  let open = () => {}
  const opened = new Promise<void>((resolve) => {
    open = resolve
  })
  let waiting = 0
  return () => {
    if (++waiting === count) open()
    return opened
  }
}

/** A request that has read the session and waits until the test continues it. */
export const pause = () => {
  let go = () => {}
  let arrived = () => {}
  const gone = new Promise<void>((resolve) => {
    go = resolve
  })
  const here = new Promise<void>((resolve) => {
    arrived = resolve
  })
  return {
    arrived: here,
    go: () => go(),
    wait: () => {
      arrived()
      return gone
    },
  }
}

/**
 * Starts a session at the first path. The request to the second path waits at `slow` after reading, until a request to
 * the third has been answered.
 */
export const overtake = async (
  url: string,
  slow: ReturnType<typeof pause>,
  [begin, late, between]: readonly string[],
) => {
  const browser = new Browser()
  await browser.json('GET', `${url}${begin}`)
  const lateAnswer = browser.copy().json('GET', `${url}${late}`)
  await slow.arrived
  await browser.copy().json('GET', `${url}${between}`)
  slow.go()
  return { browser, lateAnswer: await lateAnswer }
}

/** Expects that a login lasts for the idle timeout after each use, and not longer. */
export const expectIdleTimeout = async (url: string, clock: SteppedClock, idleMs: number): Promise<void> => {
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  clock.advance(0.8 * idleMs)
  expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
  clock.advance(1.2 * idleMs)
  expect((await browser.json('GET', url)).user).toBeUndefined()
}
