/** The session that a socket keeps from its handshake. */
import { createHmac } from 'node:crypto'
import { type IncomingMessage, ServerResponse } from 'node:http'
import type { AnyData } from '@sojourn/core'
import { SojournError } from '@sojourn/core/internal'
import { sessionCookie } from '@sojourn/identity'
import expressSession from 'express-session'
import { SojournStore, session } from 'sojourn/express'
import { expect, it, onTestFinished, vi } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { steppedClock } from '#support/regions/regions.js'

const UPGRADE = { headers: { upgrade: 'websocket' } }
/** The first request of Socket.IO's default transport. */
const LONG_POLL = { headers: {}, _query: { transport: 'polling' } }

/** @param response what the socket library passes as the response */
const openSocket = async (response: object = {}, isVisitor = false, handshake: { headers: object } = UPGRADE) => {
  const [clock, dropped] = [steppedClock(), [] as string[]]
  const options = {
    ports: { clock },
    session: { idleTimeout: '10m' },
    subjectKey: 'names the users of sockets',
  } as const
  const regions = await openRegions(['eu'], options)
  onTestFinished(() => regions.close())
  const [sessions, cookie] = [regions.eu, sessionCookie({ clock })]
  const stored = await sessions.create({ cart: ['tea'] })
  const request: AnyData = {
    method: 'GET',
    ...handshake,
    headers: { ...handshake.headers, cookie: isVisitor ? '' : cookie.serialize(stored).split(';')[0] },
  }
  const onDropped = (reason: string) => dropped.push(reason)
  const middleware = session({ sessions, cookie, clock, subject: (data) => data.user, onDropped })
  await new Promise((resolve) => middleware(request as IncomingMessage, response as ServerResponse, resolve))
  return { request, held: request.session, clock, dropped, read: async () => (await sessions.get(stored.id))?.data }
}

it.each(['touch', 'save'])('%s() on a socket keeps its session alive, however often it is called', async (name) => {
  const { held, clock, read } = await openSocket()
  for (let count = 0; count < 60; count++) {
    clock.advance(30_000)
    await held[name]()
    expect(await read()).toEqual({ cart: ['tea'] })
  }
})

it("a visitor's session that is saved in Socket.IO's handshake gets its cookie", async () => {
  const headers = new Map<string, string>()
  const { held } = await openSocket({ setHeader: headers.set.bind(headers) }, true)
  await Object.assign(held, { seen: 1 }).save()
  expect(headers.get('Set-Cookie')).toContain(held.id)
})

it.each([
  ['ws', () => ({})],
  ['express-ws', () => new ServerResponse({ method: 'GET' } as IncomingMessage)],
])('[WEB-3] a login on a socket of %s is dropped, and the browser keeps its session', async (_, response) => {
  const { held, dropped, read } = await openSocket(response())
  await Object.assign(held, { user: 'ada' }).save()
  expect([dropped, await read()]).toEqual([['late'], { cart: ['tea'] }])
})

const saveByCallback = (held: AnyData) => new Promise((resolve) => held.save(resolve))

it.each([
  ['a long poll with a stub', LONG_POLL, () => ({})],
  ['an answered long poll', LONG_POLL, () => new ServerResponse({ method: 'GET' } as IncomingMessage).writeHead(200)],
])('the callback of save() gets an error for a login on %s, and the cart stays', async (_, handshake, response) => {
  const { held, dropped, read } = await openSocket(response(), false, handshake)
  held.cart.push('milk')
  expect(await saveByCallback(held)).toBeUndefined()
  held.user = 'ada'
  for (const _attempt of [1, 2]) expect(await saveByCallback(held)).toMatchObject({ code: 'SESSION_NOT_FOUND' })
  expect([dropped, await read()]).toEqual([['late'], { cart: ['tea', 'milk'] }])
})

it('after a dropped login, the callback of save() confirms no further dropped change', async () => {
  const { held } = await openSocket({}, false, LONG_POLL)
  await saveByCallback(Object.assign(held, { user: 'ada' }))
  delete held.user
  held.cart.push('milk')
  expect(await saveByCallback(held)).toMatchObject({ code: 'SESSION_NOT_FOUND' })
})

it.each([false, true])(
  'a login on a WebSocket is reported, but does not fail (regenerate: %s)',
  async (regenerates) => {
    const { request, dropped } = await openSocket()
    if (regenerates) await request.session.regenerate()
    expect([await saveByCallback(Object.assign(request.session, { user: 'ada' })), dropped]).toEqual([
      undefined,
      ['late'],
    ])
  },
)

it.each([
  { upgrade: 'h2c', isAccepted: false, code: 'SESSION_NOT_FOUND' },
  { upgrade: 'TLS/1.2', isAccepted: false, code: 'SESSION_NOT_FOUND' },
  { upgrade: 'WebSocket', isAccepted: false, code: undefined },
  { upgrade: 'a-protocol-of-the-app', isAccepted: true, code: undefined },
])(
  'a late login fails over HTTP, even if the client has offered an upgrade ($upgrade)',
  async ({ upgrade, isAccepted, code }) => {
    const response = new ServerResponse({ method: 'GET' } as IncomingMessage)
    const handshake = { headers: { upgrade }, upgrade: isAccepted }
    const { held, dropped } = await openSocket(response, false, handshake)
    response.writeHead(200)
    held.user = 'ada'
    const error = (await saveByCallback(held)) as SojournError | undefined
    expect([error?.code, dropped]).toEqual([code, ['late']])
  },
)

it("a long poll stores a login after regenerate(), such as Passport's", async () => {
  const { request, dropped } = await openSocket({}, false, LONG_POLL)
  await request.session.regenerate()
  expect(await saveByCallback(Object.assign(request.session, { user: 'ada' }))).toBeUndefined()
  await request.session.reload()
  expect([request.session.user, dropped]).toEqual(['ada', []])
})

it('without `subject`, a long poll stores the session that it has regenerated', async () => {
  await using regions = await openRegions(['eu'])
  const headers = { cookie: `__Host-sid=${(await regions.eu.create({})).id}` }
  const request: AnyData = { ...LONG_POLL, method: 'GET', headers }
  await new Promise((resolve) => session({ sessions: regions.eu })(request, {} as ServerResponse, resolve))
  await request.session.regenerate()
  await Object.assign(request.session, { user: 'ada' }).save()
  expect((await regions.eu.get(request.session.id))?.data).toEqual({ user: 'ada' })
})

it('[WEB-3] a long poll can log in while its response is open', async () => {
  const { held, dropped } = await openSocket(new ServerResponse({ method: 'GET' } as IncomingMessage), false, LONG_POLL)
  expect([await saveByCallback(Object.assign(held, { user: 'ada' })), dropped]).toEqual([undefined, []])
})

/** Returns a function that runs the middleware on one handshake, as each namespace does. Reads are asynchronous. */
const sharedHandshake = async () => {
  const regions = await openRegions(['eu'])
  onTestFinished(() => regions.close())
  const { id } = await regions.eu.create({ user: 'ada' })
  const get = vi.fn(async () => regions.eu.get(id))
  const sessions = new Proxy(regions.eu as AnyData, {
    get: (region, name) => (name === 'open' ? get : (region[name]?.bind?.(region) ?? region[name])),
  })
  const middleware = session({ sessions })
  const request: AnyData = { method: 'GET', headers: { ...UPGRADE.headers, cookie: `__Host-sid=${id}` } }
  const join = () =>
    new Promise<AnyData>((resolve) =>
      middleware(request, {} as ServerResponse, (error) => resolve(error ?? request.session)),
    )
  return { join, get }
}

it('all calls of the middleware on one handshake get the same session, from one read', async () => {
  const { join, get } = await sharedHandshake()
  const [first, ...others] = [...(await Promise.all([join(), join()])), await join()]
  expect(first.user).toBe('ada')
  for (const other of others) expect(other).toBe(first)
  expect(get).toHaveBeenCalledOnce()
})

it('a failed read of a handshake fails the calls that wait for it, and a later call reads again', async () => {
  const { join, get } = await sharedHandshake()
  const failure = new SojournError('STORE_FAILED', 'the disk has failed')
  get.mockRejectedValueOnce(failure)
  expect(await Promise.all([join(), join()])).toEqual([failure, failure])
  expect((await join()).user).toBe('ada')
})

/** Returns the request of a socket whose session comes from express-session. */
const openStoreSocket = async (_response: object, _isVisitor: boolean, handshake: { headers: object }) => {
  const regions = await openRegions(['eu'])
  onTestFinished(() => regions.close())
  const [store, secret] = [new SojournStore({ sessions: regions.eu }), 'signs the cookies of the tests']
  await store.set('of-a-socket', { cookie: { originalMaxAge: null, path: '/' }, cart: ['tea'] } as AnyData)
  const signature = createHmac('sha256', secret).update('of-a-socket').digest('base64').replace(/=+$/, '')
  const cookie = `connect.sid=${encodeURIComponent(`s:of-a-socket.${signature}`)}`
  const request: AnyData = { url: '/', ...handshake, headers: { ...handshake.headers, cookie } }
  const middleware = expressSession({ store, secret, resave: false, saveUninitialized: false })
  await new Promise((resolve) => middleware(request, { end() {} } as AnyData, resolve))
  return { request, read: () => store.get('of-a-socket') }
}

it.for([
  ['an upgrade', { ...UPGRADE, upgrade: true }],
  ['a long poll', LONG_POLL],
  ["Socket.IO's handshake object", { ...UPGRADE, xdomain: false, issued: 1 }],
] as const)("the session of %s can be cloned, as Socket.IO's cluster adapter does", async ([, handshake]) => {
  for (const open of [openSocket, openStoreSocket]) {
    const { request, read } = await open({}, false, handshake)
    expect(structuredClone(request.session).cart).toEqual(['tea'])
    await new Promise((resolve) => request.session.reload(resolve))
    request.session.cart.push('milk')
    await saveByCallback(request.session)
    expect([structuredClone(request.session), await read()]).toMatchObject(Array(2).fill({ cart: ['tea', 'milk'] }))
  }
})
