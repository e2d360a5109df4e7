/** Recognizes a WebSocket handshake. Its connection stays open and no response ends it, so it must not take a lock. */
import { headerOf } from '@sojourn/core/internal'
import type { IncomingRequest } from './other-sites.js'

/** Node.js sets `upgrade` to false if it serves the request normally, whatever its headers ask for. */
export const isUpgrade = (request: IncomingRequest & { readonly upgrade?: boolean }): boolean =>
  request.method === 'GET' && (request.upgrade ?? /^websocket$/i.test(headerOf(request.headers, 'upgrade') ?? ''))
