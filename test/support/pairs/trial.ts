/**
 * A script that overlaps every pair of the routes of each app (`apps.ts`), and prints the complaints of the users as JSON.
 * It uses Redis, or else the Sojourn of its working directory. Both requests read their session, and then finish in order.
 */
import { once } from 'node:events'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import type { AnyData } from '@sojourn/core'
import express, { type Express } from 'express'
import expressSession from 'express-session'
import { Browser } from '../adapters/browser.ts'
import { type Answer, type App, appsWith, type Send, type State } from './apps.ts'
import { Provider } from './provider.ts'

export type Complaint =
  'ended process' | 'failed request' | 'undone logout' | 'lost login' | 'dead token' | 'lost message'

export interface Outcome {
  /** The same for every store: the app, its idle check, the state, and the two routes. */
  readonly pair: string
  /** The way in which the app uses its store. */
  readonly setUp: string
  readonly complaints: readonly Complaint[]
}

const SECRET = 'a secret of more than thirty-two characters'
const { libraries, redisUrl, isLong } = JSON.parse(process.argv[2]!)

const listen = async (app: Express): Promise<string> => {
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** The status that stands for an uncaught error of a handler, which would end the process. */
const THROWN = 599
process.on('uncaughtException', (error: AnyData) => {
  if (!error.response) throw error
  error.response.sendStatus(THROWN)
})

const provider = new Provider()
provider.url = await listen(provider.app)

/** Returns the session middleware of each set-up, for an app that finds its user in this way. */
const middlewareFor = async (subject: App['subject']): Promise<Record<string, AnyData>> => {
  const withStore = (store: AnyData) =>
    expressSession({ store, secret: SECRET, resave: false, saveUninitialized: false })
  if (redisUrl) {
    const client = await (await import('redis')).createClient({ url: redisUrl }).connect()
    return { Redis: withStore(new (await import('connect-redis')).RedisStore({ client })) }
  }
  const sojourn = (entry: string) => createRequire(`${process.cwd()}/`)(`./packages/sojourn/dist/${entry}.js`)
  const { openRegion, SojournStore } = sojourn('index')
  const sessions = await openRegion({ region: 'eu', location: ':memory:', secret: SECRET })
  const middleware = (options: object) =>
    sojourn('express').session({ sessions, cookie: { url: 'http://localhost' }, ...options })
  return {
    'SojournStore with subject': withStore(new SojournStore({ sessions, subject })),
    'SojournStore without subject': withStore(new SojournStore({ sessions })),
    'middleware with subject': middleware({ subject }),
    'middleware without subject': middleware({}),
  }
}

/** Set while the next request that has read its session must wait. It gets the function that lets it go on. */
let onArrival: ((resume: () => void) => void) | undefined
let time = 0

const serve = (app: App, middleware: AnyData, hasIdleCheck: boolean): Promise<string> => {
  const server = express().set('env', 'test').use(express.json(), middleware)
  server.use((_request, _response, next) => (onArrival ? onArrival(next) : next()))
  server.use(({ session }: AnyData, _, next) => {
    if (hasIdleCheck) session.lastSeen = Math.max(session.lastSeen ?? 0, ++time)
    next()
  })
  app.mount(server)
  return listen(server)
}

const stateIn = ({ location }: Answer) => new URL(location ?? '', 'http://localhost').searchParams.get('state')

const newBrowser = (url: string): Send => {
  const browser = new Browser()
  let token = ''
  let state = ''
  return async (route) => {
    const [method, path] = route.split(' ') as [string, string]
    const target = new URL(path, url)
    if (path.startsWith('/callback')) target.search += `&code=code&state=${state}`
    const form = method === 'POST' ? { username: 'ada', password: 'password' } : undefined
    const response = await browser.request(method, target.href, form, { 'x-csrf-token': token }, 'manual')
    const text = await response.text()
    const answer = {
      status: response.status,
      location: response.headers.get('location'),
      ...(text[0] === '{' && JSON.parse(text)),
    }
    token = answer.token ?? token
    state = stateIn(answer) ?? state
    return answer
  }
}

/** Starts a request, and waits until it has read its session. The result lets it go on, and gives its answer. */
const begin = async (send: Send, route: string): Promise<() => Promise<Answer>> => {
  const arrival = Promise.withResolvers<() => void>()
  onArrival = arrival.resolve
  const answer = send(route)
  const resume = await arrival.promise
  onArrival = undefined
  return () => {
    resume()
    return answer
  }
}

/** Asks what the user gets next. A logout and a login may end either way, but all else has one right outcome. */
const complaintsAfter = async (send: Send, state: State, routes: string[], answers: Answer[]): Promise<Complaint[]> => {
  const hasDone = (path: RegExp) => routes.some((route, at) => path.test(route) && answers[at]!.status < 400)
  const hasLoggedIn = hasDone(/login|callback/)
  const hasLoggedOut = hasDone(/logout/)
  const last = answers[1]!
  provider.passTime()
  const { user } = await send('GET /me')
  const isThanked = async () => (await send('GET /page')).messages?.includes('Thanks')
  const isTokenDead = async () =>
    last.token
      ? (await send('POST /comment')).status >= 400
      : routes[1] === 'GET /start' && (await send('GET /callback')).status >= 400
  const checks: Record<Complaint, unknown> = {
    'ended process': answers.some(({ status }) => status === THROWN),
    'failed request': answers.some(({ status }) => status >= 400),
    'undone logout': hasLoggedOut && !hasLoggedIn && user,
    'lost login': !hasLoggedOut && (hasLoggedIn || state !== 'visitor') && !user,
    // A login or logout begins a new session, without the tokens and messages of the previous one.
    'lost message':
      !hasLoggedIn && !hasLoggedOut && routes[1] === 'POST /comment' && last.status < 400 && !(await isThanked()),
    'dead token': !hasLoggedIn && !hasLoggedOut && (await isTokenDead()),
  }
  return (Object.keys(checks) as Complaint[]).filter((complaint) => checks[complaint])
}

const overlap = async (
  url: string,
  state: State,
  before: readonly string[],
  routes: string[],
): Promise<Complaint[]> => {
  const send = newBrowser(url)
  for (const route of before) {
    const { status } = await send(route)
    if (status >= 400) throw new Error(`${route} has got status ${status} without an overlap`)
  }
  if (state === 'expired token') provider.passTime()
  const ends = [await begin(send, routes[0]!), await begin(send, routes[1]!)]
  return complaintsAfter(send, state, routes, [await ends[0]!(), await ends[1]!()])
}

const outcomes: Outcome[] = []
for (const [name, app] of Object.entries(appsWith(libraries, provider))) {
  const pairs = app.routes.flatMap((first) => app.routes.map((second) => [first, second]))
  for (const [setUp, middleware] of Object.entries(await middlewareFor(app.subject)))
    for (const hasIdleCheck of isLong ? [false, true] : [app.hasIdleCheck]) {
      const url = await serve(app, middleware, hasIdleCheck)
      for (const [state, before] of Object.entries(app.states) as [State, string[]][])
        for (const routes of pairs) {
          const pair = `${name}${hasIdleCheck ? ' with an idle check' : ''}, ${state}: ${routes.join(', then ')}`
          outcomes.push({ pair, setUp, complaints: await overlap(url, state, before, routes) })
        }
    }
}
process.stdout.write(JSON.stringify(outcomes), () => process.exit())
