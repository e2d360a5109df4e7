/** Many connections from one address that have not sent a token yet. */
import { once } from 'node:events'
import { connect } from 'node:net'
import { afterEach, expect, it } from 'vitest'
import { openIdle } from '#support/hostile/idle.js'
import { ROUTES, requestOf, serveHttp, startRequest } from '#support/regions/http-calls.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

it.each(ROUTES)('a pool can open 500 connections before its first request to %s', async (route) => {
  const { path, body } = requestOf(route, 'create', { data: {} })
  const { port, listener, replica } = await serveHttp(opened)
  const sockets = Array.from({ length: 500 }, () => connect(port, '127.0.0.1'))
  await Promise.all(sockets.map((socket) => once(socket, 'connect')))
  const accepted = () => listener.status().unauthenticated
  await until(() => accepted().connections + accepted().evicted === 500, 'the server to accept them')
  expect(accepted().evicted).toBe(0)
  const requests = sockets.map((socket) => startRequest(port, { path, createConnection: () => socket }))
  for (const { outgoing } of requests) outgoing.end(body)
  await Promise.all(requests.map(({ answer }) => answer))
  expect(await replica.count()).toBe(500)
})

it('the client port keeps 512 connections of one address that have no token', async () => {
  const { port, listener } = await serveHttp(opened)
  const idle = await openIdle({ port, count: 513 })
  await until(() => listener.status().unauthenticated.evicted === 1, 'the oldest to be closed')
  expect(listener.status().unauthenticated.connections).toBe(512)
  idle.end()
})
