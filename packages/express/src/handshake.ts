/** Recognizes the requests of socket libraries. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isUpgrade } from '@sojourn/middleware'

/** Socket.IO and users of `ws` pass a stand-in for the response, which can neither wait nor carry a later cookie. */
export const isHandshake = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  response.flushHeaders === undefined && request.headers.upgrade !== undefined

/** True for any upgrade, and for Socket.IO's polls, which it marks with `_query`. They stay open, so they take no turn. */
export const isSocket = (request: IncomingMessage, response: Partial<ServerResponse>): boolean =>
  isUpgrade(request) || isHandshake(request, response) || '_query' in request
