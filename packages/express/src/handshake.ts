/** Recognizes the requests that socket libraries (Socket.IO and `ws`) pass through session middleware. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isUpgrade } from '@sojourn/middleware'

/** Socket.IO and apps that use `ws` pass a stub as the response, which cannot be delayed. */
export const isHandshake = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  response.flushHeaders === undefined && request.headers.upgrade !== undefined

/** True for upgrades and Socket.IO's long polls (which have `_query`). They stay open, so they never take the lock. */
export const isSocket = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  isUpgrade(request) || isHandshake(request, response) || '_query' in request

/** Socket.IO's stub adds headers to the handshake's response, but would join several cookies into one line. */
export const sendByStub =
  (stub: Partial<ServerResponse>) =>
  (cookies: readonly string[]): void => {
    if (cookies.length === 1) stub.setHeader?.('Set-Cookie', cookies[0]!)
  }
