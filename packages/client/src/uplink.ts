/** Connects a client's calls, its near cache and its route to the servers. */
import type { Lifetimes, SessionKey } from '@sojourn/core/internal'
import { hasWrite, SojournError } from '@sojourn/core/internal'
import {
  type Answer,
  type ClientRequest,
  GRANT_MS,
  type Pushed,
  ROUTING,
  UNNUMBERED,
  type WireReadOptions,
} from '@sojourn/wire'
import { foundIn } from './answers.js'
import { isRead } from './call-errors.js'
import { Calls, type Finish, type SuccessAnswer, type UpdateStep } from './calls.js'
import type { Channel } from './channel.js'
import { type CacheStatus, NearCache } from './near-cache.js'
import type { ClientSettings } from './options.js'
import { type DirectConnection, NO_OWNERS, OwnerConnections } from './owners.js'
import { Route } from './route.js'
import { ALL, sessionOf } from './session-lines.js'
import type { SessionSnapshot } from './session-snapshot.js'

/** How long a granted copy is used, because the server's clock may run slightly faster than this one. */
const USE_MS = 0.9 * GRANT_MS

export interface ClientStatus {
  /** The connected server. Undefined while there is none. */
  readonly url: string | undefined
  readonly region: string | undefined
  /** The version of the client protocol that both sides agreed on. Undefined while there is no server. */
  readonly version: number | undefined
  /** The capabilities that both sides agreed on. */
  readonly capabilities: readonly string[]
  /** Calls that wait for an answer or a connection. */
  readonly inFlight: number
  /** Bytes that wait to be sent. */
  readonly bufferedBytes: number
  readonly nearCache: CacheStatus | undefined
  /** The other servers that run sessions. Calls to those that cannot be reached go through the connected one. */
  readonly direct: readonly DirectConnection[]
  readonly totals: {
    /** Connections that a server accepted. */
    readonly connections: number
    /** Calls that were repeated after a lost connection. */
    readonly repeated: number
  }
}

export class Uplink {
  /** See `Client.isRouting`. */
  isRouting = false
  readonly #settings: ClientSettings
  readonly #calls: Calls
  readonly #cache: NearCache | undefined
  readonly #route: Route
  readonly #owners: OwnerConnections
  #connections = 0
  /** The region of the latest server. */
  #region: string | undefined
  /** As the latest server said. */
  #lifetimes: Lifetimes = { idleTimeoutMs: 0, maxLifetimeMs: 0 }
  /** Set while `ready` waits for the first connection. */
  #onOpened: (() => void) | undefined
  #onRefused: ((error: SojournError) => void) | undefined
  #isClosed = false

  constructor(settings: ClientSettings) {
    this.#settings = settings
    const { clock, timeoutMs } = settings
    this.#calls = new Calls({
      clock,
      timeoutMs,
      unavailable: (how) => this.#route.unavailable(how),
      channelFor: (call) => this.#owners.channelFor(call) ?? this.#route.current,
      routeOf: (channel) => this.#routeOf(channel),
      refusal: (channel) => this.#refusal(channel),
    })
    this.#cache = settings.nearCache && new NearCache(settings.nearCache)
    const handler = {
      answered: (channel: Channel, answer: Answer) => this.#calls.answered(channel, answer),
      changed: (_channel: Channel, keys: readonly SessionKey[]) => {
        for (const key of keys) this.#cache?.changed(key)
      },
      pushed: (channel: Channel, pushed: Pushed) => this.#cache?.revise(pushed, channel),
      settled: () => this.#calls.settled,
      lost: (channel: Channel, why: string) => {
        this.#calls.lost(channel, why)
        if (this.#route.current) this.#calls.resume()
        else this.#cache?.clear()
      },
    }
    this.#owners = new OwnerConnections(settings, { ...handler, moved: () => this.#calls.resume() })
    this.#route = new Route(settings, {
      ...handler,
      opened: (channel) => {
        this.#connections++
        this.isRouting = channel.can(ROUTING)
        const isElsewhere = channel.welcome.region !== this.#region
        this.#region = channel.welcome.region
        this.#lifetimes = lifetimesIn(channel.welcome)
        // Otherwise, the server soon names the owners.
        if (isElsewhere || !channel.can('shards')) this.#owners.tell(NO_OWNERS, channel)
        else this.#calls.resume()
        this.#onOpened?.()
      },
      told: (owners) => this.#owners.tell(owners, this.#route.current!),
      away: () => {
        const { error, isFinal } = this.#route.away!
        const fails = this.#settings.whenUnavailable === 'fail'
        if (isFinal || fails) this.#calls.refuse(error, fails)
        if (isFinal) this.#onRefused?.(error)
      },
    })
  }

  get lifetimes(): Lifetimes {
    return this.#lifetimes
  }

  /** The current connection. Undefined while there is none. */
  get channel(): Channel | undefined {
    return this.#route.current
  }

  /** Resolves when a server has accepted the client. @throws UNAVAILABLE, TOKEN_REFUSED, LINK_VERSION */
  async ready(): Promise<void> {
    if (this.channel) return
    const { clock, connectTimeoutMs } = this.#settings
    const opened = new Promise<void>((resolve, reject) => {
      this.#onOpened = resolve
      this.#onRefused = reject
    })
    const timer = clock.after(connectTimeoutMs, () =>
      this.#onRefused?.(this.#route.unavailable(` within ${connectTimeoutMs} ms`)),
    )
    timer.hold()
    try {
      await opened
    } finally {
      timer.cancel()
      this.#onOpened = undefined
      this.#onRefused = undefined
    }
  }

  /** Returns the copy in the near cache, if the caller accepts it. */
  kept(id: string, choices: Pick<WireReadOptions, 'read' | 'after'>): SessionSnapshot | undefined {
    const { read, after } = choices
    const cache = isLocal(choices) ? this.#cache : undefined
    if (cache === undefined || this.#calls.isBlocked(id)) return undefined
    const kept = cache.get(id, read === undefined, this.#latestTime)
    return kept && (after === undefined || hasWrite(kept.written ?? '', after)) ? kept : undefined
  }

  /**
   * Reads a session from the near cache if the level allows it, otherwise from the server, and caches the answer.
   * @param finish makes the result for the caller
   * @param step `first` if the caller will then write the session
   */
  read<R>(
    id: string,
    choices: WireReadOptions,
    deadline: number,
    finish: (snapshot: SessionSnapshot | undefined) => R,
    step?: 'first',
  ): Promise<R> {
    const { read, after } = choices
    const kept = this.kept(id, choices)
    if (kept) return Promise.resolve(finish(kept))
    const cache = isLocal(choices) ? this.#cache : undefined
    const key = cache?.keyOf(id) ?? ''
    const writes = cache?.writesTo(key)
    // The server reports no changes of a session that it waited for.
    const keeps = after === undefined ? cache : undefined
    const request = { type: 'get', number: UNNUMBERED, id, watch: keeps !== undefined, choices } as const
    const heard: Finish<R> = (answer, from) => {
      const snapshot = foundIn(answer)
      const isLatest = this.#isUsed(from) && writes === cache?.writesTo(key)
      if (snapshot && keeps && isWatched(answer) && isLatest) keeps.set(id, snapshot, from, read === undefined, key)
      return finish(snapshot)
    }
    return this.call(request, deadline, heard, step)
  }

  /** The time of the server's clock. Undefined while it is not known. */
  readonly now = (): number | undefined => {
    const time = this.#route.current?.latestServerTime
    return time === undefined || time === Number.POSITIVE_INFINITY ? undefined : Math.round(time)
  }

  #routeOf(channel: Channel): Route | undefined {
    return channel.client === this.#route.client ? this.#route : this.#owners.routeOf(channel)
  }

  /** False for a former connection, on which no more changes are reported. */
  #isUsed(channel: Channel): boolean {
    return this.#routeOf(channel)?.current === channel
  }

  /** An upper bound of a server's clock, for the copies that it has sent. Infinite if they may be stale. */
  readonly #latestTime = (channel: Channel): number => {
    const { clock, nearCache } = this.#settings
    const maxStaleMs = channel.isGranted ? Math.min(nearCache!.maxStaleMs, USE_MS) : nearCache!.maxStaleMs
    const isFresh = this.#isUsed(channel) && clock.monotonic() - channel.freshAt <= maxStaleMs
    return isFresh ? channel.latestServerTime : Number.POSITIVE_INFINITY
  }

  /** The deadline of a call that begins now, monotonic. @param timeoutMs is added to the timeout of the client */
  deadline(timeoutMs = 0): number {
    return this.#settings.clock.monotonic() + this.#settings.timeoutMs + timeoutMs
  }

  /** Rejects with the errors of the server, and CLIENT_CLOSED, OVERLOADED, UNAVAILABLE, CONNECTION_LOST or TIMEOUT. */
  call<R>(request: ClientRequest, deadline: number, finish: Finish<R>, step?: UpdateStep): Promise<R> {
    const cache = this.#cache
    if (cache && request.type === 'turn') return this.#calls.begin(request, deadline, afterTurn(cache, request, finish))
    const session = cache && !isRead(request) ? sessionOf(request) : undefined
    if (!cache || session === undefined) return this.#calls.begin(request, deadline, finish, step)
    this.#writing(cache, session)
    const heard: Finish<R> = (answer, from) => {
      // The servers of these sessions report the changes on other connections, which may be slower.
      if (session === ALL) cache.writingMany()
      return finish(answer, from)
    }
    return this.#calls.begin(request, deadline, heard, step)
  }

  /**
   * Makes a write that gives the session of its id. Another process of the region lets this one keep it as a copy.
   * @param base the state whose position the request names
   */
  write<R>(
    request: ClientRequest & { readonly id: string },
    deadline: number,
    finish: (snapshot: SessionSnapshot | undefined, answer: SuccessAnswer) => R,
    step: UpdateStep | undefined,
    base?: SessionSnapshot,
  ): Promise<R> {
    const [cache, current] = [this.#cache, this.#route.current]
    const key = cache?.keyOf(request.id) ?? ''
    cache?.changed(key)
    const writes = cache?.writesTo(key)
    const heard: Finish<R> = (answer, from) => {
      const snapshot = foundIn(answer, base)
      // A repeated answer does not grant a copy to the new connection.
      const isLatest = from === current && from === this.#route.current && writes === cache?.writesTo(key)
      if (snapshot && isLatest && isWatched(answer)) cache?.set(request.id, snapshot, from, true, key)
      return finish(snapshot, answer)
    }
    return this.#calls.begin(request, deadline, heard, step)
  }

  /** Drops the cached copy, and keeps answers of earlier reads out of the cache, so that later reads see the write. */
  #writing(cache: NearCache, session: SessionKey | typeof ALL): void {
    if (session === ALL) cache.writingMany()
    else cache.changed(session)
  }

  /** Returns an error if no call can be made now. */
  #refusal(channel: Channel | undefined): SojournError | undefined {
    if (this.#isClosed) return new SojournError('CLIENT_CLOSED', 'the client was closed')
    if (channel === undefined) {
      const { away } = this.#route
      if (away && (away.isFinal || this.#settings.whenUnavailable === 'fail')) return away.error
    }
    const { maxInFlight, maxBufferedBytes } = this.#settings.limits
    const limit = Math.min(maxInFlight, channel?.welcome.maxInFlight ?? maxInFlight)
    if (this.#calls.size >= limit)
      return new SojournError('OVERLOADED', `${limit} calls wait for an answer (limits.maxInFlight)`, { limit })
    if (channel && channel.bufferedBytes >= maxBufferedBytes)
      return new SojournError(
        'OVERLOADED',
        `${maxBufferedBytes} bytes wait for the connection (limits.maxBufferedBytes)`,
        { limit: maxBufferedBytes },
      )
    return undefined
  }

  get status(): ClientStatus {
    const { current } = this.#route
    return {
      url: current?.url,
      region: current?.welcome.region,
      version: current?.welcome.version,
      capabilities: current?.welcome.capabilities ?? [],
      inFlight: this.#calls.size,
      bufferedBytes: current?.bufferedBytes ?? 0,
      nearCache: this.#cache?.status,
      direct: this.#owners.status,
      totals: { connections: this.#connections, repeated: this.#calls.repeated },
    }
  }

  /** Open calls fail with CLIENT_CLOSED, or with CONNECTION_LOST if the server may have done them. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#calls.close(new SojournError('CLIENT_CLOSED', 'the client was closed'))
    this.#route.close()
    this.#owners.close()
    this.#cache?.clear()
  }
}

/** A request that gets its turn must see the previous one's write, which may be reported later on another connection. */
const afterTurn =
  <R>(cache: NearCache, { handle }: { readonly handle: SessionKey }, finish: Finish<R>): Finish<R> =>
  (answer, from) => {
    if (!from.isGranted) cache.changed(handle)
    return finish(answer, from)
  }

const isLocal = ({ read }: Pick<WireReadOptions, 'read'>): boolean =>
  read === undefined || read === 'local' || read === 1

const isWatched = (answer: SuccessAnswer): boolean => 'watched' in answer && answer.watched

const lifetimesIn = ({ idleTimeoutMs, maxLifetimeMs, atomic }: Lifetimes): Lifetimes => ({
  idleTimeoutMs,
  maxLifetimeMs,
  ...(atomic && atomic.length > 0 && { atomic }),
})
