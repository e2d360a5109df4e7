/**
 * An HTTP client that posts to one URL over keep-alive connections, for webhooks. Unless allowed, it refuses hosts with
 * private addresses, which protects against server-side request forgery.
 */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http'
import https from 'node:https'
import type { LookupFunction } from 'node:net'
import type { Clock } from '@sojourn/core/internal'
import { readBody } from './http.js'
import { loadHttp } from './http-module.js'
import { lookUpAddresses, withLookupDelay } from './name-lookup.js'
import { publicAddresses, type Resolver } from './public-address.js'

export interface EndpointOptions {
  readonly clock: Clock
  /** The time limit for a whole request, including its response. */
  readonly timeoutMs: number
  readonly allowPrivate: boolean
  readonly tls?: Pick<https.AgentOptions, 'ca' | 'cert' | 'key'> | undefined
  readonly resolve?: Resolver
}

export interface HttpEndpoint {
  /** Sends a request. It follows no redirects, and discards the body of the response. */
  post(headers: OutgoingHttpHeaders, body: string): Promise<Pick<IncomingMessage, 'statusCode' | 'headers'>>
  close(): void
}

/** Less than the five seconds after which many servers close an idle connection. */
const IDLE_MS = 4_000

/**
 * Opens an endpoint. It checks the host's addresses at once, and again for each connection, because DNS can change.
 * @example const endpoint = await openEndpoint(url, { clock, timeoutMs: 10_000, allowPrivate: false })
 * @throws INVALID_OPTION for a private address; the system's error if the name is unknown
 */
export const openEndpoint = async (url: URL, options: EndpointOptions): Promise<HttpEndpoint> => {
  const { clock, timeoutMs, allowPrivate, tls, resolve = lookUpAddresses } = options
  const addressesOf: Resolver = allowPrivate ? resolve : (host) => publicAddresses(host, resolve)
  // A URL has brackets around an IPv6 address.
  await addressesOf(url.hostname.replace(/^\[(.*)\]$/, '$1'))
  const checkedLookup: LookupFunction = (host, { all }, done) =>
    addressesOf(host).then(
      (addresses) => (all ? done(null, addresses) : done(null, addresses[0]!.address, addresses[0]!.family)),
      (error) => done(error, []),
    )
  const { Agent, request } = url.protocol === 'https:' ? https : loadHttp()
  const agent = new Agent({ ...tls, keepAlive: true, timeout: IDLE_MS, lookup: checkedLookup })
  return {
    async post(headers, body) {
      const outgoing = request(url, { method: 'POST', agent, headers })
      const timer = clock.after(timeoutMs, () =>
        outgoing.destroy(new Error(withLookupDelay(`no answer within ${timeoutMs} ms`, [url.hostname]))),
      )
      try {
        const response = await new Promise<IncomingMessage>((onResponse, onError) =>
          outgoing.on('response', onResponse).on('error', onError).end(body),
        )
        // Drain the body, so that the connection can be reused. If that fails, the status still counts.
        await readBody(response).catch(() => {})
        return response
      } finally {
        timer.cancel()
      }
    },
    close: () => agent.destroy(),
  }
}
