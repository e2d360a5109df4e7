/** express-session on a server that, like Connect, gives a request no `res`. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, connect } from 'node:net'
import { text } from 'node:stream/consumers'
import type { AnyData } from '@sojourn/core'
import { SojournStore } from '@sojourn/middleware/express'
import session from 'express-session'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { regionOfTest } from '#support/adapters/session-app.js'

interface Answer {
  readonly status: number
  readonly cookie: string | undefined
}

type Send = (port: number, path: string, cookie: string) => Promise<Answer>

const overHttp1: Send = async (port, path, cookie) => {
  const { status, headers } = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } })
  return { status, cookie: headers.getSetCookie()[0] }
}

/** Sends the request behind another one, without waiting for that one's response. */
const pipelined: Send = async (port, path, cookie) => {
  const socket = connect(port, '127.0.0.1')
  socket.write(
    `GET / HTTP/1.1\r\nHost: a\r\n\r\nGET ${path} HTTP/1.1\r\nHost: a\r\nCookie: ${cookie}\r\nConnection: close\r\n\r\n`,
  )
  const response = (await text(socket)).split('HTTP/1.1 ')[2]!
  return { status: Number.parseInt(response, 10), cookie: /set-cookie: (.*)/i.exec(response)?.[1] }
}

const overHttp2: Send = async (port, path, cookie) => {
  const client = connectHttp2(`http://127.0.0.1:${port}`)
  const [headers] = await once(client.request({ ':path': path, cookie }).resume(), 'response')
  client.close()
  return { status: headers[':status'], cookie: headers['set-cookie']?.[0] }
}

describe.each([
  ['HTTP/1.1', createServer, overHttp1],
  ['pipelined HTTP/1.1', createServer, pipelined],
  ['HTTP/2', createHttp2Server, overHttp2],
])('over %s', (_, serve: AnyData, send) => {
  const visitor = async () => {
    const { sessions } = await regionOfTest()
    const store = new SojournStore({ sessions, subject: (data: AnyData) => data.user })
    const middleware = session({ store, secret: 'signs the cookies', resave: false, saveUninitialized: false })
    const server = serve((request: AnyData, response: AnyData) =>
      middleware(request, response, () => {
        if (request.url === '/visit') request.session.language = 'de'
        if (request.url === '/login') request.session.user = 'ada'
        if (request.url === '/draft') request.session.draft = 'x'.repeat(2_000_000)
        if (request.url === '/account' && !request.session.user) response.statusCode = 401
        // The first of two pipelined responses stays open until the second request has its session.
        if (request.url === '/') server.once('handled', () => response.end())
        else {
          response.end()
          server.emit('handled')
        }
      }),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    let cookie = ''
    return async (path: string) => {
      const answer = await send((server.address() as AddressInfo).port, path, cookie)
      cookie = answer.cookie?.split(';')[0] ?? cookie
      return answer.status
    }
  }

  it("a visitor's login is stored, and its new cookie is sent", async () => {
    const get = await visitor()
    const statuses = []
    for (const path of ['/visit', '/account', '/login', '/account']) statuses.push(await get(path))
    expect(statuses).toEqual([200, 401, 200, 200])
  })

  it('a save that fails gives an error response', async () => {
    using _logged = vi.spyOn(console, 'error').mockImplementation(() => {})
    const get = await visitor()
    await get('/visit')
    expect(await get('/draft')).toBeGreaterThanOrEqual(400)
  })
})
