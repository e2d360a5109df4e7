/**
 * A route keeps a client connected to the nearest reachable server, with one current *channel* (a connection). It dials
 * the addresses in order, backs off if all fail, fails over on a loss, and periodically tries a nearer server again.
 */
import { blameClockOf, type ErrorCode, parseError, SojournError, Task } from '@sojourn/core/internal'
import { Backoff, jitteredDelay } from '@sojourn/net'
import { Channel, type ChannelHandler } from './channel.js'
import type { ClientSettings, LinkChange } from './options.js'

export interface RouteHandler extends Omit<ChannelHandler, 'onWelcome' | 'onFirstPong' | 'onDrain' | 'onClose'> {
  /** Calls use this channel from now on. */
  onOpen(channel: Channel): void
  /** The channel has closed, so its pending calls will get no answer on it. */
  onChannelLost(channel: Channel, why: string): void
  /** Every address has failed, again. See {@link Route.outage}. */
  onOutage(): void
}

/** Tells the server that the client will not return, so that it can forget its answers. */
const CLIENT_CLOSED_REASON = 'CLIENT_CLOSED: the client closes'

/** The pause before the second attempt. It doubles with each further one. */
const MIN_DELAY_MS = 50
/** A random delay is at least this share of its maximum. Jitter keeps clients from reconnecting all at once. */
const MIN_JITTER_SHARE = 0.5

const NO_REASON_GIVEN = 'the connection ended'

/** Refusals that a retry would not change. */
const FINAL_CODES: readonly ErrorCode[] = ['TOKEN_REFUSED', 'LINK_VERSION']

/** Describes why no server accepts the client. */
export interface Outage {
  /** Has the code of a final refusal, or UNAVAILABLE. */
  readonly error: SojournError
  /** True if retrying cannot help, for example because the token was refused. */
  readonly isFinal: boolean
}

export class Route {
  /** The id under which servers remember answers to this client. */
  readonly clientId: string
  readonly #settings: ClientSettings
  readonly #handler: RouteHandler
  #current: Channel | undefined
  /** Previous channels that still wait for answers. */
  readonly #drainingChannels = new Set<Channel>()
  /** The channel that is being dialed. */
  #dialing: Channel | undefined
  /** Schedules the next search for a server. */
  readonly #task: Task
  readonly #backoff: Backoff
  /** Why each address has failed, since the client was last connected. */
  readonly #refusals = new Map<string, string>()
  /** The monotonic time at which every address had failed, since the client was last connected. */
  #allFailedAt: number | undefined
  /** True if every address has failed again, `outageAfterMs` or more after {@link #allFailedAt}. */
  #hasKeptFailing = false
  /** Without a current channel: when the silence began, on the clock for blame. */
  #silentSince: number

  constructor(settings: ClientSettings, handler: RouteHandler) {
    this.#settings = settings
    this.#handler = handler
    this.#task = new Task(settings.clock)
    const { random, maxReconnectDelayMs: maxMs } = settings
    this.clientId = Buffer.from(random.bytes(16)).toString('hex')
    this.#backoff = new Backoff({ random, minMs: MIN_DELAY_MS, maxMs, leastShare: MIN_JITTER_SHARE })
    this.#silentSince = blameClockOf(settings.clock).monotonic()
    this.#dialInOrder(settings.urls)
  }

  get current(): Channel | undefined {
    return this.#current
  }

  get silentSince(): number | undefined {
    return this.#current ? this.#current.silentSince : this.#silentSince
  }

  /** True while a lost server is being redialed without delay, so that it may still answer its calls. */
  get isRedialing(): boolean {
    const isBackingOff = this.#dialing === undefined && !this.#backoff.isFresh
    return !this.#current && this.#allFailedAt === undefined && !this.#task.isClosed && !isBackingOff
  }

  /** True if previous connections still wait for answers. */
  get hasDrainingChannels(): boolean {
    return this.#drainingChannels.size > 0
  }

  /** True during an {@link outage} in which no server has refused the client for good. It builds no error. */
  get isUnreachable(): boolean {
    if (this.#allFailedAt === undefined || !this.#hasKeptFailing) return false
    return ![...this.#refusals.values()].some((why) => FINAL_CODES.some((code) => why.startsWith(code)))
  }

  /** The reason why there is no server. Undefined until all addresses have failed for a while, or refused for good. */
  get outage(): Outage | undefined {
    if (this.#allFailedAt === undefined) return undefined
    const refusals = [...this.#refusals].map(([url, why]) => refusalOf(url, why))
    // A server that did not answer may return, and accept the client.
    const isFinal = refusals.length > 0 && refusals.every(({ code }) => FINAL_CODES.includes(code))
    if (!isFinal && !this.#hasKeptFailing) return undefined
    return { error: isFinal ? refusals[0]! : this.unavailableError(), isFinal }
  }

  /**
   * Builds an UNAVAILABLE error with the latest refusal of each address.
   * @param detail a phrase that says how long the client has waited
   */
  unavailableError(detail = ''): SojournError {
    const { urls } = this.#settings
    const reasons = urls.map((url) => `${redactUrl(url)} (${this.#refusals.get(url) ?? 'no answer yet'})`)
    return new SojournError('UNAVAILABLE', `the client reaches no server${detail}: ${reasons.join('; ')}`)
  }

  /** Tries these addresses in order. If none can be reached, tries all again after a pause. */
  #dialInOrder(urls: readonly string[]): void {
    const [url, ...rest] = urls
    if (this.#task.isClosed) return
    if (url === undefined) this.#backOff()
    else this.#dial(url, () => this.#dialInOrder(rest))
  }

  #backOff(): void {
    const { clock, outageAfterMs, urls } = this.#settings
    const now = clock.monotonic()
    this.#allFailedAt ??= now
    const untilOutageMs = this.#allFailedAt + outageAfterMs - now
    this.#hasKeptFailing = untilOutageMs <= 0
    this.#handler.onOutage()
    // Only a failed attempt begins an outage, so one is made at that time.
    const delayMs = Math.min(this.#backoff.next(), this.#hasKeptFailing ? Infinity : Math.ceil(untilOutageMs))
    this.#task.after(delayMs, () => this.#dialInOrder(urls))
  }

  /** Dials a server, and makes it the current one if it accepts the client. Otherwise, calls `onFailure`. */
  #dial(url: string, onFailure: () => void): void {
    let isWelcomed = false
    const handler: ChannelHandler = {
      ...this.#handler,
      onWelcome: (channel) => {
        isWelcomed = true
        this.#dialing = undefined
        this.#makeCurrent(channel)
      },
      onFirstPong: (channel) => {
        // Resetting the backoff earlier would let clients flood a server that accepts them and then fails.
        if (channel === this.#current) this.#backoff.reset()
      },
      onAnswer: (channel, answer) => {
        this.#handler.onAnswer(channel, answer)
        if (channel.pendingCalls === 0 && this.#drainingChannels.has(channel))
          channel.close('the client uses another connection')
      },
      onInvalidation: (channel, keys) => {
        if (channel === this.#current) this.#handler.onInvalidation(channel, keys)
      },
      onDrain: (channel) => {
        if (channel !== this.#current) return
        this.#retire(channel)
        this.#reportDown(channel, 'LINK_CLOSED: the server is stopping')
        this.#reconnect([...this.#settings.urls.filter((otherUrl) => otherUrl !== url), url])
      },
      onClose: (channel, why) => {
        if (isWelcomed) return this.#onChannelClosed(channel, why)
        this.#dialing = undefined
        if (this.#task.isClosed) return
        if (!this.#current) this.#refusals.set(url, why || NO_REASON_GIVEN)
        this.#reportLinkChange({ state: 'refused', url, why })
        onFailure()
      },
    }
    this.#dialing = new Channel(url, this.clientId, this.#settings, handler)
  }

  #makeCurrent(channel: Channel): void {
    const previous = this.#current
    this.#current = channel
    this.#refusals.clear()
    this.#allFailedAt = undefined
    if (previous) this.#retire(previous)
    // Waiting calls are sent before `linkChanged`, whose handler may make calls that must come after them.
    this.#handler.onOpen(channel)
    this.#scheduleFailback()
    this.#reportLinkChange({ state: 'up', url: channel.url, region: channel.welcome.region })
    if (previous) this.#reportDown(previous, 'a nearer server is available again')
  }

  #dropCurrent(): void {
    this.#silentSince = this.silentSince ?? blameClockOf(this.#settings.clock).monotonic()
    this.#current = undefined
  }

  #reportDown({ url, welcome }: Channel, why: string): void {
    this.#reportLinkChange({ state: 'down', url, region: welcome.region, why })
  }

  /** Calls the app's `linkChanged`. Its errors are rethrown later, so that they cannot break a channel or a search. */
  #reportLinkChange(change: LinkChange): void {
    try {
      this.#settings.linkChanged(change)
    } catch (error) {
      this.#settings.clock.soon(() => {
        throw error
      })
    }
  }

  /** Stops using a channel for new calls, and closes it once its pending calls are answered. */
  #retire(channel: Channel): void {
    if (this.#current === channel) this.#dropCurrent()
    if (channel.pendingCalls > 0) this.#drainingChannels.add(channel)
    // Close it in a later tick, because this channel may be in the middle of a frame.
    else this.#settings.clock.soon(() => channel.close('the client uses another connection'))
  }

  #scheduleFailback(): void {
    this.#task.cancel()
    const { urls, random, failbackMs } = this.#settings
    // The addresses before this index are nearer than the current server.
    const at = this.#current ? urls.indexOf(this.#current.url) : 0
    if (at <= 0) return
    const delayMs = jitteredDelay(failbackMs, random, MIN_JITTER_SHARE)
    this.#task.after(delayMs, () => this.#tryFailback(urls.slice(0, at)))
  }

  #tryFailback(urls: readonly string[]): void {
    const [url, ...rest] = urls
    if (this.#task.isClosed || this.#current === undefined || this.#dialing) return
    if (url === undefined) this.#scheduleFailback()
    else this.#dial(url, () => this.#tryFailback(rest))
  }

  #onChannelClosed(channel: Channel, why: string): void {
    this.#drainingChannels.delete(channel)
    const isCurrent = this.#current === channel
    if (isCurrent) {
      this.#dropCurrent()
      this.#task.cancel()
      this.#refusals.set(channel.url, why || NO_REASON_GIVEN)
    }
    this.#handler.onChannelLost(channel, why)
    if (isCurrent) this.#reportDown(channel, why)
    if (!isCurrent || this.#task.isClosed) return
    // Try the same server first, because it remembers the pending calls.
    this.#reconnect([channel.url, ...this.#settings.urls.filter((otherUrl) => otherUrl !== channel.url)])
  }

  /** Searches for a server at once, or after a delay if the last channels were short-lived. */
  #reconnect(urls: readonly string[]): void {
    this.#task.cancel()
    this.#dialing?.close('the client needs another server at once')
    if (this.#backoff.isFresh) {
      this.#backoff.skip()
      this.#dialInOrder(urls)
    } else this.#task.after(this.#backoff.next(), () => this.#dialInOrder(urls))
  }

  /** Stops reconnecting, and closes the connections once their calls are answered. */
  closeWhenDrained(): void {
    void this.#task.close()
    this.#dialing?.close(CLIENT_CLOSED_REASON)
    if (this.#current) this.#retire(this.#current)
  }

  close(): void {
    void this.#task.close()
    this.#dialing?.close(CLIENT_CLOSED_REASON)
    for (const channel of [...this.#drainingChannels]) channel.close(CLIENT_CLOSED_REASON)
    this.#current?.close(CLIENT_CLOSED_REASON)
  }
}

/** Builds the error for a refusal. @param why the close reason. If it begins with an error code, that code is used */
const refusalOf = (url: string, why: string): SojournError => {
  const text = `${why} (${redactUrl(url)})`
  return parseError(text) ?? new SojournError('UNAVAILABLE', text)
}

/** The address without user, password and query, which may be secret. */
const redactUrl = (url: string): string => {
  const { protocol, host, pathname } = new URL(url)
  return `${protocol}//${host}${pathname === '/' ? '' : pathname}`
}
