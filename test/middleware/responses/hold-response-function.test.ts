/** Responses whose headers are held back until the session has been saved. */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { holdResponse } from '@sojourn/middleware'
import { describe, expect, it } from 'vitest'

/** Fetches a response that `answer` produces, and to which the session adds the cookie `session=1`. */
const responseOf = async (answer: (response: ServerResponse) => void) => {
  const server = createServer((_request, response) => {
    holdResponse(
      response,
      async () => ['session=1'],
      () => response.writeHead(500, 'Failed').end(),
    )
    answer(response)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  try {
    return await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  } finally {
    server.closeAllConnections()
    server.close()
  }
}

describe('holdResponse', () => {
  it.each<[string, (response: ServerResponse) => ServerResponse]>([
    ['setHeader', (response) => response.setHeader('set-cookie', 'a=1').writeHead(201)],
    ['writeHead', (response) => response.writeHead(201, { 'Set-Cookie': 'a=1' })],
    ['writeHead with a list', (response) => response.writeHead(201, 'Made', ['Set-Cookie', 'a=1'])],
    ['writeHead with pairs', (response) => response.writeHead(201, [['Set-Cookie', 'a=1']])],
  ])('a response carries both the session cookie and a cookie that the app passed to %s', async (_name, head) => {
    const response = await responseOf((response) => head(response).end())
    expect([response.status, response.headers.getSetCookie()]).toEqual([201, ['a=1', 'session=1']])
  })

  it('a queued call that fails after the save causes status 500, and no crash', async () => {
    expect((await responseOf((response) => response.writeHead(200, 'a\nb').end())).status).toBe(500)
  })

  it('adding the session cookie does not modify a Set-Cookie array that several responses share', async () => {
    const shared = ['a=1']
    await responseOf((response) => response.setHeader('set-cookie', shared).end())
    expect(shared).toEqual(['a=1'])
  })
})
