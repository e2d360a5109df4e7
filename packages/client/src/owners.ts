/** Keeps connections to the servers that run the shards of a region, beside that of the client's own route. */
import { callOf, type ShardOwners, shardOf } from '@sojourn/wire'
import type { Channel } from './channel.js'
import { mayDial, tlsFor } from './direct-address.js'
import type { ClientSettings } from './options.js'
import { Route, type RouteHandler } from './route.js'
import { ALL, type RoutedCall, sessionIn } from './session-lines.js'

/** The longest pause between attempts. Some addresses can never be reached, for example from outside a cluster. */
const MAX_PAUSE_MS = 60_000

/** All calls go to the client's own server. */
export const NO_OWNERS: ShardOwners = { urls: [], owners: [] }

export interface OwnersHandler extends Pick<RouteHandler, 'answered' | 'changed' | 'pushed' | 'settled' | 'lost'> {
  /** Calls about some sessions go to other servers from now on. */
  readonly moved: () => void
}

export interface DirectConnection {
  readonly url: string
  readonly isOpen: boolean
}

export class OwnerConnections {
  readonly #settings: ClientSettings
  readonly #handler: OwnersHandler
  /** The address of the server that runs each shard. Undefined if calls go to the client's own server. */
  #urls: readonly (string | undefined)[] = []
  /** The connection to the client's own server, which named them. */
  #toldBy: Channel | undefined
  readonly #routes = new Map<string, Route>()
  /** Routes that are no longer used. Some still wait for answers. */
  #left: Route[] = []

  constructor(settings: ClientSettings, handler: OwnersHandler) {
    this.#settings = settings
    this.#handler = handler
  }

  /** The connection to the server that runs the session of a call. While there is none, tries to connect. */
  channelFor(call: RoutedCall): Channel | undefined {
    if (this.#urls.length === 0) return undefined
    const url = this.#urls[shardFor(call, this.#urls.length)]
    return url === undefined ? undefined : this.#routeTo(url)?.current
  }

  /** The route of a connection. Undefined if it is no longer used. */
  routeOf({ url, client }: Channel): Route | undefined {
    const route = this.#routes.get(url)
    return route?.client === client ? route : undefined
  }

  #routeTo(url: string): Route | undefined {
    const known = this.#routes.get(url)
    if (known || this.#routes.size >= this.#settings.limits.maxDirect) return known
    const { protocolOffer, tls } = this.#settings
    const { moved, ...handler } = this.#handler
    const toldBy = this.#toldBy!
    const route = new Route(
      {
        ...this.#settings,
        urls: [url],
        protocolOffer: {
          ...protocolOffer,
          capabilities: [...protocolOffer.capabilities.filter((name) => name !== 'shards'), 'direct'],
        },
        tls: tlsFor(url, toldBy.url, tls),
        maxReconnectDelayMs: MAX_PAUSE_MS,
        linkChanged: moved,
      },
      {
        ...handler,
        opened: (channel) => {
          const { capabilities } = channel.welcome
          // An older server, or one with older settings, would refuse calls that the client's own server takes.
          if (toldBy.welcome.capabilities.some((name) => name !== 'shards' && !capabilities.includes(name)))
            this.#leave(url)
          moved()
        },
        away: moved,
        told() {},
      },
    )
    this.#routes.set(url, route)
    return route
  }

  /** @param toldBy the connection to the client's own server, which says who runs the shards */
  tell({ urls, owners }: ShardOwners, toldBy: Channel): void {
    this.#toldBy = toldBy
    const usable = urls.map((url) => (mayDial(url, toldBy.url) ? url : undefined))
    this.#urls = usable.some(Boolean) ? owners.map((owner) => usable[owner - 1]) : []
    this.#left = this.#left.filter((route) => route.isWaiting)
    for (const url of this.#routes.keys()) if (!this.#urls.includes(url)) this.#leave(url)
    this.#handler.moved()
  }

  #leave(url: string): void {
    const route = this.#routes.get(url)!
    this.#urls = this.#urls.map((each) => (each === url ? undefined : each))
    this.#routes.delete(url)
    this.#left.push(route)
    route.leave()
  }

  get status(): readonly DirectConnection[] {
    return [...this.#routes].map(([url, { current }]) => ({ url, isOpen: current !== undefined }))
  }

  close(): void {
    for (const route of [...this.#routes.values(), ...this.#left]) route.close()
  }
}

/** The shard that a call is about. -1 for a call that any server can make. */
const shardFor = (call: RoutedCall, shards: number): number => {
  // A list belongs to one connection. All other calls keep their order if they go to the only owner.
  if (shards === 1) return callOf(call.request).gives === 'list' ? -1 : 0
  const session = sessionIn(call)
  return session === undefined || session === ALL ? -1 : shardOf(session, shards)
}
