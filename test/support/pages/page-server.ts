/** Serves the built pages on loopback until the test ends. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pageAnswer } from '@sojourn/console'
import { sendHttpResponse } from '@sojourn/net'
import { onTestFinished } from 'vitest'

/** @returns the origin */
export const servePages = async (): Promise<string> => {
  const server = createServer((request, response) => {
    const answer = pageAnswer(request.url!, request.headers['accept-encoding']) ?? { status: 404, text: '' }
    sendHttpResponse(response, answer).catch(() => response.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}
