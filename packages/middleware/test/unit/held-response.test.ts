import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { holdResponse } from '@sojourn/middleware'
import { describe, expect, it } from 'vitest'

/** The response to a request that `answer` handles, with the cookie `session=1`. */
const responseOf = async (answer: (response: ServerResponse) => void) => {
  const server = createServer((_request, response) => {
    holdResponse(
      response,
      async () => ['session=1'],
      () => response.writeHead(500).end(),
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

describe('a response keeps its own cookies beside that of the session', () => {
  it.each<[string, (response: ServerResponse) => ServerResponse]>([
    ['setHeader', (response) => response.setHeader('set-cookie', 'a=1').writeHead(201)],
    ['writeHead', (response) => response.writeHead(201, { 'Set-Cookie': 'a=1' })],
    ['writeHead with a list', (response) => response.writeHead(201, 'Made', ['Set-Cookie', 'a=1'])],
    ['writeHead with pairs', (response) => response.writeHead(201, [['Set-Cookie', 'a=1']])],
  ])('given to %s', async (_name, head) => {
    const response = await responseOf((response) => head(response).end())
    expect([response.status, response.headers.getSetCookie()]).toEqual([201, ['a=1', 'session=1']])
  })

  it('and an invalid call that waited for the save fails the request, not the process', async () => {
    expect((await responseOf((response) => response.end(5))).status).toBe(500)
    expect((await responseOf((response) => response.writeHead(200, { a: '\n' }).end())).status).toBe(500)
  })

  it('and a list that several responses share stays as it is', async () => {
    const shared = ['a=1']
    await responseOf((response) => response.setHeader('set-cookie', shared).end())
    expect(shared).toEqual(['a=1'])
  })
})
