/** Recognizes the requests that socket libraries (Socket.IO and `ws`) pass through session middleware. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isUpgrade } from '../middleware.js'

/**
 * Returns true for a handshake whose response is a stub, as Socket.IO and apps with `ws` pass. A stub cannot be held.
 */
export const isHandshake = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  response.flushHeaders === undefined && request.headers.upgrade !== undefined

/** True for upgrades and Socket.IO's long polls (which have `_query`). They stay open, so they never take the lock. */
export const isSocket = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  isUpgrade(request) || isHandshake(request, response) || '_query' in request

/**
 * True for a long poll that can no longer get a cookie. Socket.IO's `io.use` runs after the first one has been
 * answered, and apps pass that finished response or a stub.
 */
export const isAnsweredPoll = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  '_query' in request && response.headersSent !== false

/**
 * Returns a function that sends a cookie through Socket.IO's stub. If there are several, it sends none, because the
 * stub would join them into one header.
 */
export const sendByStub =
  (stub: Partial<ServerResponse>) =>
  (cookies: readonly string[]): void => {
    if (cookies.length === 1) stub.setHeader?.('Set-Cookie', cookies[0]!)
  }
