/** The timeout for slow request bodies on the client listener. */
import { request as openRequest } from 'node:http'
import { afterEach, expect, it } from 'vitest'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

it('a server closes a request whose body takes too long to arrive', async () => {
  const { listener } = await opened.serve()
  const headers = { authorization: 'Bearer anybody', 'content-length': 100 }
  const slow = openRequest({
    host: '127.0.0.1',
    port: listener.address.port,
    path: '/calls',
    method: 'POST',
    headers,
  })
  slow.write('{')
  const status = await new Promise((resolve) => {
    slow.on('response', ({ statusCode }) => resolve(statusCode))
    slow.on('error', () => resolve('cut'))
  })
  expect([408, 'cut']).toContain(status)
  await until(() => listener.status().connections === 0, 'the request to end')
})
