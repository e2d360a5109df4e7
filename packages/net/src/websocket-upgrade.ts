/**
 * Makes an HTTP server treat only `Upgrade: websocket` as an upgrade. Java's HttpClient and `curl --http2` offer
 * `Upgrade: h2c` with every request, and a server may ignore such an offer (RFC 9110, 7.8). But Node.js hands all of them
 * to the listener for upgrades, without their bodies. Its `shouldUpgradeCallback` is missing in Node.js 20, so we correct
 * the request's flag `upgrade`, by which every version decides.
 */
import type { IncomingMessage } from 'node:http'
import { loadHttp } from './http-module.js'

/** Not a private field, because the base class sets `upgrade` before a subclass has its fields. */
const OFFERS_UPGRADE = Symbol('offers an upgrade')

type Request = IncomingMessage & { [OFFERS_UPGRADE]?: boolean }

/** Returns the class for the option `IncomingMessage` of a server. */
export const webSocketOnlyRequests = (): typeof IncomingMessage =>
  class extends loadHttp().IncomingMessage {
    get upgrade(): boolean {
      return (this as Request)[OFFERS_UPGRADE] === true && this.headers.upgrade?.toLowerCase() === 'websocket'
    }

    set upgrade(isOffered: boolean) {
      ;(this as Request)[OFFERS_UPGRADE] = isOffered
    }
  }
