/** `endSignal` with real sockets, with middleware that uses `SojournStore`, and with unreachable servers. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import { listenForClients } from '@sojourn/gateway'
import { openReplica } from '@sojourn/replica'
import express from 'express'
import expressSession from 'express-session'
import { endSignal, SojournStore, session } from 'sojourn/express'
import { expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { serving } from '#support/adapters/answers.js'
import { FRAMEWORKS } from '#support/adapters/frameworks.js'
import { sessionApp } from '#support/adapters/session-app.js'
import { aborted, hasty, settled, socketsOf } from '#support/adapters/signals.js'
import { heldBytes } from '#support/heap.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { openProxy } from '#support/regions/proxy.js'
import { until } from '#support/until.js'

const open = async () => {
  const replica = await openReplica({ region: 'eu', location: ':memory:' })
  onTestFinished(() => replica.close())
  return replica
}

const cookieOf = ({ headers }: Response): string =>
  headers
    .getSetCookie()
    .map((cookie) => cookie.split(';')[0])
    .join('; ')

const MIDDLEWARE = {
  session: (sessions: AnyData) => session({ sessions, clock: hasty }),
  'express-session': (sessions: AnyData) =>
    expressSession({
      store: new SojournStore({ sessions }),
      secret: 'signs the cookies of the tests',
      resave: false,
      saveUninitialized: false,
    }),
}

it.each(Object.entries(MIDDLEWARE))(
  "a logout aborts the end signal, which closes the session's WebSocket under %s",
  async (_, make) => {
    const middleware: AnyData = make(await open())
    const app = express().use(middleware)
    app.get('/login', (req: AnyData, res) => res.json(Object.assign(req.session, { user: 'ada' }).user))
    app.get('/logout', (req: AnyData, res) => req.session.destroy(() => res.end()))
    app.get('/guest', (req: AnyData, res) => res.json(endSignal(req.session).aborted))
    const sockets = new WebSocketServer({ noServer: true })
    const server = createServer(app).on('upgrade', (request: AnyData, connection, head) =>
      middleware(request, {}, () =>
        sockets.handleUpgrade(request, connection, head, closeAtEnd(endSignal(request.session))),
      ),
    )
    const { url, stop } = await serving(server.listen(0, '127.0.0.1'))
    onTestFinished(async () => void (await stop()))
    expect(await (await fetch(`${url}/guest`)).json()).toBe(true)

    const headers = { cookie: cookieOf(await fetch(`${url}/login`)) }
    const client = new WebSocket(url, { headers })
    await once(client, 'open')
    await heldBytes()
    const closed = once(client, 'close')
    await fetch(`${url}/logout`, { headers })
    expect((await closed)[0]).toBe(4_401)
  },
)

it("the end signal survives a visitor's first login, and aborts at a login that replaces the session", async () => {
  const [socket, signals] = [{}, [] as AbortSignal[]]
  const { url, sessions } = await sessionApp(
    {
      '/cart': (req) => Object.assign(req.session, { cart: 1 }),
      '/watch': (req) => signals.push(endSignal(req.session, socket)),
      '/other': (req) => Object.assign(req.session, { user: 'eve' }),
    },
    { clock: hasty },
  )
  const get = async (path: string, cookie = '') => cookieOf(await fetch(url + path, { headers: { cookie } }))
  const guest = await get('/cart')
  await get('/watch', guest)
  const ada = await get('/login', guest)
  const asked = vi.spyOn(sessions, 'recentEnds')
  await until(() => asked.mock.calls.length > 1, 'a whole round of checks')
  expect([ada === guest, signals[0]!.aborted]).toEqual([false, false])
  await get('/other', ada)
  await aborted(signals[0]!)
})

const closeAtEnd = (signal: AbortSignal) => (socket: WebSocket) =>
  signal.addEventListener('abort', () => socket.close(4_401))

it.each(FRAMEWORKS)("a logout aborts the session's end signal under %s", async (_, framework) => {
  const [socket, signals] = [{}, [] as AbortSignal[]]
  const url = await framework(await open(), {
    '/login': ({ fields }) => void Object.assign(fields, { user: 'ada' }),
    '/watch': ({ fields }) => void signals.push(endSignal(fields, socket)),
    '/logout': (held) => held.destroy(),
  })
  await fetch(`${url}/watch`)
  const headers = { cookie: cookieOf(await fetch(`${url}/login`)) }
  await fetch(`${url}/watch`, { headers })
  expect(signals.map((signal) => signal.aborted)).toEqual([true, false])
  await fetch(`${url}/logout`, { headers })
  await aborted(signals[1]!)
})

const served = async (protocol: string, options: object = {}) => {
  const replica = await open()
  const listener = await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } })
  const proxy = await openProxy({ host: '127.0.0.1', port: listener.address.port })
  const client = await connect({ url: proxy.url.replace('ws', protocol), timeout: '20s', ...options })
  onTestFinished(async () => {
    await client.close()
    await proxy.close()
    await listener.close()
  })
  const socket = socketsOf(client)
  const made = [await replica.create({}), await replica.create({})]
  const sockets = await Promise.all(made.map(({ id }) => socket(id)))
  await settled(replica, socket)
  return { replica, proxy, client, socket, sockets, id: made[0]!.id }
}

it.each(['ws', 'http'])(
  'a client over %s aborts no end signal during an outage, and catches up on logouts afterwards',
  async (protocol) => {
    const { replica, proxy, socket, sockets, id } = await served(protocol)
    proxy.cut()
    await until(() => proxy.connections === 0, 'the cut')
    await replica.end(id)
    expect(sockets.map(({ signal }) => signal.aborted)).toEqual([false, false])
    proxy.heal()
    await aborted(sockets[0]!.signal)
    await settled(replica, socket)
    expect(sockets[1]!.signal.aborted).toBe(false)
  },
)
