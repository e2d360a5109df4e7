/** The session that a socket keeps from its handshake. */
import { type IncomingMessage, ServerResponse } from 'node:http'
import type { AnyData } from '@sojourn/core'
import { sessionCookie } from '@sojourn/identity'
import { session } from 'sojourn/express'
import { expect, it, onTestFinished } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { steppedClock } from '#support/regions/regions.js'

/** @param response what the socket library passes as the response */
const openSocket = async (response: object = {}, isVisitor = false) => {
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
    headers: { upgrade: 'websocket', cookie: isVisitor ? '' : cookie.serialize(stored).split(';')[0] },
  }
  const onDropped = (reason: string) => dropped.push(reason)
  const middleware = session({ sessions, cookie, clock, subject: (data) => data.user, onDropped })
  await new Promise((resolve) => middleware(request as IncomingMessage, response as ServerResponse, resolve))
  return { held: request.session, clock, dropped, read: async () => (await sessions.get(stored.id))?.data }
}

it.each(['touch', 'save'])(
  '[WEB-7] %s() on a socket keeps its session alive, however often it is called',
  async (name) => {
    const { held, clock, read } = await openSocket()
    for (let count = 0; count < 60; count++) {
      clock.advance(30_000)
      await held[name]()
      expect(await read()).toEqual({ cart: ['tea'] })
    }
  },
)

it("[WEB-7] a visitor's session that is saved in Socket.IO's handshake gets its cookie", async () => {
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
