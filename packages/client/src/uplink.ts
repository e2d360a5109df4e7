/**
 * The uplink is the core of a WebSocket client. It ties together the pending calls (calls.ts), the connection to the
 * main server (route.ts), the direct connections to shard owners (owners.ts) and the near cache. It decides which
 * answers may be cached, and when a cached session may be used.
 */
import type { Lifetimes, SessionKey } from '@sojourn/core/internal'
import { cacheWeight, includesWrite, SojournError } from '@sojourn/core/internal'
import {
  type Answer,
  type ClientRequest,
  GRANT_MS,
  type PushedRevision,
  ROUTING,
  UNNUMBERED,
  type WireReadOptions,
} from '@sojourn/wire'
import { snapshotIn } from './answers.js'
import { isRead } from './call-errors.js'
import { ALL_SESSIONS, sessionKeyOf } from './call-queues.js'
import { type AnswerHandler, Calls, type SuccessAnswer, type UpdateStep } from './calls.js'
import type { Channel } from './channel.js'
import { type CacheStatus, NearCache } from './near-cache.js'
import type { ClientSettings } from './options.js'
import { type DirectConnection, NO_OWNERS, OwnerConnections } from './owners.js'
import { Route } from './route.js'
import type { SessionSnapshot } from './session-snapshot.js'

/**
 * A *grant* is a server's promise to invalidate a cached copy before it changes the session. The copy is used for less
 * time than the grant lasts, because the server's clock may run slightly faster.
 */
const GRANT_USE_MS = 0.9 * GRANT_MS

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
  /** The option `memory`, and the estimated size of the near cache. Missing for a client that uses `fetch`. */
  readonly memory?: { readonly budgetBytes: number; readonly heldBytes: number }
  /** The other servers that run sessions. Calls to those that cannot be reached go through the connected one. */
  readonly direct: readonly DirectConnection[]
  readonly totals: {
    /** Connections that a server accepted. */
    readonly connections: number
    /** Calls that were retried after a lost connection. */
    readonly repeated: number
  }
}

export class Uplink {
  /** True if the latest server is a process of the same region that deduplicates writes by their ids. */
  isRouting = false
  readonly #settings: ClientSettings
  readonly #calls: Calls
  readonly #cache: NearCache | undefined
  readonly #route: Route
  readonly #owners: OwnerConnections
  #connectionCount = 0
  /** The region of the latest server. */
  #region: string | undefined
  /** The defaults that the latest server reported. */
  #lifetimes: Lifetimes = { idleTimeoutMs: 0, maxLifetimeMs: 0 }
  /** Set while `ready` waits for the first connection. */
  #onOpened: (() => void) | undefined
  #onRefused: ((error: SojournError) => void) | undefined
  #isClosed = false

  constructor(settings: ClientSettings) {
    this.#settings = settings
    const { clock, timeoutMs, timeoutText } = settings
    this.#calls = new Calls({
      clock,
      timeoutMs,
      timeoutText,
      unavailableError: (detail) => this.#route.unavailableError(detail),
      channelFor: (call) => this.#owners.channelFor(call) ?? this.#route.current,
      routeOf: (channel) => this.#routeOf(channel),
      admissionError: (channel) => this.#admissionError(channel),
    })
    this.#cache = settings.nearCache && new NearCache(settings.cacheShare ?? settings.nearCache, clock)
    const handler = {
      onAnswer: (channel: Channel, answer: Answer) => this.#calls.handleAnswer(channel, answer),
      onInvalidation: (_channel: Channel, keys: readonly SessionKey[]) => {
        for (const key of keys) this.#cache?.invalidate(key)
      },
      onPush: (channel: Channel, pushed: PushedRevision) => this.#cache?.revise(pushed, channel),
      oldestPendingNumber: () => this.#calls.oldestPendingNumber,
      onChannelLost: (channel: Channel, why: string) => {
        this.#calls.onChannelLost(channel, why)
        if (this.#route.current) this.#calls.sendWaiting()
        else this.#cache?.clear()
      },
    }
    this.#owners = new OwnerConnections(settings, { ...handler, onRoutingChange: () => this.#calls.sendWaiting() })
    this.#route = new Route(settings, {
      ...handler,
      onOpen: (channel) => {
        this.#connectionCount++
        this.isRouting = channel.can(ROUTING)
        const isOtherRegion = channel.welcome.region !== this.#region
        this.#region = channel.welcome.region
        this.#lifetimes = lifetimesIn(channel.welcome)
        // Forget the owners, unless this server is in the same region and will announce them soon.
        if (isOtherRegion || !channel.can('shards')) this.#owners.setOwners(NO_OWNERS, channel)
        else this.#calls.sendWaiting()
        this.#onOpened?.()
      },
      onOwners: (owners) => this.#owners.setOwners(owners, this.#route.current!),
      onOutage: () => {
        const { outage } = this.#route
        if (outage === undefined) return
        const { error, isFinal } = outage
        const failsFast = this.#settings.whenUnavailable === 'fail'
        if (isFinal || failsFast) this.#calls.failUnsent(error, failsFast)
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
    const connected = new Promise<void>((resolve, reject) => {
      this.#onOpened = resolve
      this.#onRefused = reject
    })
    const timer = clock.after(connectTimeoutMs, () =>
      this.#onRefused?.(this.#route.unavailableError(` within ${connectTimeoutMs} ms`)),
    )
    timer.hold()
    try {
      await connected
    } finally {
      timer.cancel()
      this.#onOpened = undefined
      this.#onRefused = undefined
    }
  }

  /** Returns the cached session, if the read's options allow it and no earlier call for the session is pending. */
  getCached(id: string, wireOptions: Pick<WireReadOptions, 'read' | 'after'>): SessionSnapshot | undefined {
    const { read, after } = wireOptions
    const cache = isLocal(wireOptions) ? this.#cache : undefined
    if (cache === undefined || this.#calls.isBlocked(id)) return undefined
    const cached = cache.get(id, read === undefined, this.#latestTimeOrInfinity)
    return cached && (after === undefined || includesWrite(cached.written ?? '', after)) ? cached : undefined
  }

  /**
   * Reads a session from the near cache if the level allows it, otherwise from the server, and caches the answer.
   * @param finish builds the result for the caller
   * @param step `first` if the caller will then write the session
   */
  read<R>(
    id: string,
    wireOptions: WireReadOptions,
    deadline: number,
    finish: (snapshot: SessionSnapshot | undefined) => R,
    step?: 'first',
  ): Promise<R> {
    const { read, after } = wireOptions
    const cached = this.getCached(id, wireOptions)
    if (cached) return Promise.resolve(finish(cached))
    const cache = isLocal(wireOptions) ? this.#cache : undefined
    const key = cache?.keyOf(id) ?? ''
    const changeCount = cache?.changeCountOf(key)
    // The server does not report changes for a read with `after`, so its answer must not be cached.
    const targetCache = after === undefined ? cache : undefined
    const request = {
      type: 'get',
      number: UNNUMBERED,
      id,
      watch: targetCache !== undefined,
      choices: wireOptions,
    } as const
    const onAnswer: AnswerHandler<R> = (answer, channel) => {
      const snapshot = snapshotIn(answer)
      const isUpToDate = this.#isCurrent(channel) && changeCount === cache?.changeCountOf(key)
      if (snapshot && targetCache && isWatched(answer) && isUpToDate)
        targetCache.set(id, snapshot, channel, read === undefined, key)
      return finish(snapshot)
    }
    return this.call(request, deadline, onAnswer, step)
  }

  /** The time of the server's clock. Undefined while it is not known. */
  readonly now = (): number | undefined => {
    const time = this.#route.current?.latestServerTime
    return time === undefined || time === Number.POSITIVE_INFINITY ? undefined : Math.round(time)
  }

  #routeOf(channel: Channel): Route | undefined {
    return channel.clientId === this.#route.clientId ? this.#route : this.#owners.routeOf(channel)
  }

  /** False for a previous connection, on which the server no longer reports changes. */
  #isCurrent(channel: Channel): boolean {
    return this.#routeOf(channel)?.current === channel
  }

  /** An upper bound of the server's time. Infinity if its cached sessions may be stale, so that they look expired. */
  readonly #latestTimeOrInfinity = (channel: Channel): number => {
    const { clock, nearCache } = this.#settings
    const maxStaleMs = channel.hasCacheGrants ? Math.min(nearCache!.maxStaleMs, GRANT_USE_MS) : nearCache!.maxStaleMs
    const isFresh = this.#isCurrent(channel) && clock.monotonic() - channel.invalidationsCurrentAt <= maxStaleMs
    return isFresh ? channel.latestServerTime : Number.POSITIVE_INFINITY
  }

  /** The deadline of a call that begins now, monotonic. @param timeoutMs is added to the timeout of the client */
  deadline(timeoutMs = 0): number {
    return this.#settings.clock.monotonic() + this.#settings.timeoutMs + timeoutMs
  }

  /**
   * Sends a request. Besides the server's errors, it can reject with CLIENT_CLOSED, OVERLOADED, UNAVAILABLE,
   * CONNECTION_LOST or TIMEOUT.
   */
  call<R>(request: ClientRequest, deadline: number, finish: AnswerHandler<R>, step?: UpdateStep): Promise<R> {
    const cache = this.#cache
    if (cache && request.type === 'turn')
      return this.#calls.begin(request, deadline, invalidateAfterLock(cache, request, finish))
    const key = cache && !isRead(request) ? sessionKeyOf(request) : undefined
    if (!cache || key === undefined) return this.#calls.begin(request, deadline, finish, step)
    this.#invalidate(cache, key)
    const onAnswer: AnswerHandler<R> = (answer, channel) => {
      // Clear the cache again: the sessions' owners report the changes on other connections, which may be slower.
      if (key === ALL_SESSIONS) cache.invalidateAll()
      return finish(answer, channel)
    }
    return this.#calls.begin(request, deadline, onAnswer, step)
  }

  /**
   * Sends a write that returns its session. Between the processes of a region, the result may be cached.
   * @param base the cached state that the request edits
   */
  write<R>(
    request: ClientRequest & { readonly id: string },
    deadline: number,
    finish: (snapshot: SessionSnapshot | undefined, answer: SuccessAnswer) => R,
    step: UpdateStep | undefined,
    base?: SessionSnapshot,
  ): Promise<R> {
    const [cache, channelAtStart] = [this.#cache, this.#route.current]
    const key = cache?.keyOf(request.id) ?? ''
    cache?.invalidate(key)
    const changeCount = cache?.changeCountOf(key)
    const onAnswer: AnswerHandler<R> = (answer, channel) => {
      const snapshot = snapshotIn(answer, base)
      // Cache the result only if nothing changed meanwhile. After a reconnect, the server would not invalidate it.
      const isUpToDate =
        channel === channelAtStart && channel === this.#route.current && changeCount === cache?.changeCountOf(key)
      if (snapshot && isUpToDate && isWatched(answer)) cache?.set(request.id, snapshot, channel, true, key)
      return finish(snapshot, answer)
    }
    return this.#calls.begin(request, deadline, onAnswer, step)
  }

  /** Evicts the cached copy, and keeps answers to earlier reads out of the cache, so that later reads see a write. */
  #invalidate(cache: NearCache, key: SessionKey | typeof ALL_SESSIONS): void {
    if (key === ALL_SESSIONS) cache.invalidateAll()
    else cache.invalidate(key)
  }

  /** Returns an error if a new call cannot be accepted now. */
  #admissionError(channel: Channel | undefined): SojournError | undefined {
    if (this.#isClosed) return new SojournError('CLIENT_CLOSED', 'the client was closed')
    if (channel === undefined) {
      const { outage } = this.#route
      if (outage && (outage.isFinal || this.#settings.whenUnavailable === 'fail')) return outage.error
    }
    const { maxInFlight, maxBufferedBytes } = this.#settings.limits
    const limit = Math.min(maxInFlight, channel?.welcome.maxInFlight ?? maxInFlight)
    if (this.#calls.size >= limit)
      return new SojournError(
        'OVERLOADED',
        `${limit} calls wait for an answer (limits.maxInFlight). Make fewer calls at once, or raise that limit`,
        { limit },
      )
    if (channel && channel.bufferedBytes >= maxBufferedBytes)
      return new SojournError(
        'OVERLOADED',
        `${maxBufferedBytes} bytes wait for the connection (limits.maxBufferedBytes). The server or the network is slow: try again later`,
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
      memory: { budgetBytes: this.#settings.memory, heldBytes: this.#cache ? cacheWeight(this.#cache.status) : 0 },
      direct: this.#owners.status,
      totals: { connections: this.#connectionCount, repeated: this.#calls.retryCount },
    }
  }

  /** Pending calls fail with CLIENT_CLOSED, or with CONNECTION_LOST if the server may have applied them. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#calls.close(new SojournError('CLIENT_CLOSED', 'the client was closed'))
    this.#route.close()
    this.#owners.close()
    this.#cache?.clear()
  }
}

/**
 * Evicts a session when a call for its lock (`turn`) is answered. The lock's new holder must see the previous holder's
 * write, whose invalidation may arrive later on another connection.
 */
const invalidateAfterLock =
  <R>(cache: NearCache, { handle }: { readonly handle: SessionKey }, finish: AnswerHandler<R>): AnswerHandler<R> =>
  (answer, channel) => {
    if (!channel.hasCacheGrants) cache.invalidate(handle)
    return finish(answer, channel)
  }

const isLocal = ({ read }: Pick<WireReadOptions, 'read'>): boolean =>
  read === undefined || read === 'local' || read === 1

/** True if the server will report changes of the answer's session, so that it may be cached. */
const isWatched = (answer: SuccessAnswer): boolean => 'watched' in answer && answer.watched

const lifetimesIn = ({ idleTimeoutMs, maxLifetimeMs, atomic }: Lifetimes): Lifetimes => ({
  idleTimeoutMs,
  maxLifetimeMs,
  ...(atomic && atomic.length > 0 && { atomic }),
})
