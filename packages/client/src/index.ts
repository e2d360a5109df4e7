/** The entry point of `@sojourn/client`, through which apps call a Sojourn server over a WebSocket or `fetch`. */
/// <reference types="node" preserve="true" />
import { type AnyData, type DeclaredData, withCallChecks, withTraces } from '@sojourn/core/internal'
import { withRegionCapabilities } from '@sojourn/wire'
import { Client } from './client.js'
import { fetchClient } from './fetch/fetch-client.js'
import type { ClientOptions, FetchOptions } from './options.generated.js'
import { type ClientSettings, resolveOptions } from './options.js'
import { checkTokenText } from './shared-options.js'
import { SocketTransport } from './socket-transport.js'

/**
 * Connects to the nearest server that can be reached, and offers the session API over the connection. If the connection
 * ends, the client opens another one. Toward another machine, it uses TLS with a key from the token, which needs no
 * certificate. `connect<Shop>()` types the data of all calls.
 * @example
 * const sessions = await connect({ urls: ['wss://eu.example.net:7401'], token: process.env.SOJOURN_TOKEN })
 * const session = await sessions.get(id)
 * @throws INVALID_OPTION, TOKEN_REFUSED, LINK_VERSION, UNAVAILABLE (no server accepted the client within
 * `connectTimeout`)
 */
export const connect = async <D = AnyData>(options: ClientOptions | FetchOptions): Promise<Client<DeclaredData<D>>> =>
  withCallChecks(isForFetch(options) ? fetchClient(options) : await connectOverSocket(options))

const connectOverSocket = async (options: ClientOptions): Promise<Client> => {
  const client = withTraces(openClient(options))
  try {
    await client.ready()
    return client
  } catch (error) {
    await client.close()
    throw error
  }
}

/** Returns true if the first address is an HTTP URL. The options have not been validated yet. */
const isForFetch = (options: ClientOptions | FetchOptions | undefined): options is FetchOptions =>
  /^https?:/i.test(options?.url ?? options?.urls?.[0] ?? '')

/**
 * @internal Creates a client that connects in the background.
 * @example const sessions = openClient({ url: 'ws://127.0.0.1:7401', whenUnavailable: 'wait' })
 */
export const openClient = (options: ClientOptions): Client => {
  const settings = resolveOptions(options)
  // Only an app's token is typed by a person. That of a process may begin with a space, before the number of its shard.
  checkTokenText(settings.token)
  return clientOf(settings)
}

const clientOf = (settings: ClientSettings): Client => new Client(settings.timeoutMs, new SocketTransport(settings))

/**
 * @internal Creates a client that connects to another process of its region.
 * @example const sessions = openProcessClient({ url, whenUnavailable: 'wait' })
 */
export const openProcessClient = (options: ClientOptions, idlePingMs?: number): Client => {
  const settings = resolveOptions(options)
  return clientOf({
    ...settings,
    idlePingMs,
    isBetweenProcesses: true,
    timeoutText: "the shard's process did not answer in time. Check its load, or raise `processes.timeout`",
    // A process has an address of its own, and the router decides whether to wait for it.
    outageAfterMs: 0,
    protocolOffer: withRegionCapabilities(settings.protocolOffer),
  })
}

export * from './edge.js'
export type { ClientLimits, ClientOptions, NearCacheOptions } from './options.generated.js'
export { CLIENT_OPTIONS, type ConnectionChange } from './options.js'
export { sessionQueueError } from './shared-errors.js'
export type { Dial, DialOptions, TlsOptions } from './websocket.js'
