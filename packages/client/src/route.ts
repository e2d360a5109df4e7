/**
 * A route keeps a client connected to its best server, with one current *channel* (a connection). It dials the addresses
 * in the order of `server-choice.ts`, backs off if all fail, and moves when a survey finds a better server.
 *
 * Silence does not show whether the server has died, or only the connection, as after a freeze of this process or a
 * timeout of a NAT. Only that server knows the outcome of the pending writes, so it gets a *spare* channel while
 * the other servers are dialed. The first channel that answers is used. If the spare answers later, because its server
 * was only busy, it still finishes those writes.
 */
import { blameClockOf, type ErrorCode, parseError, SojournError, Task } from '@sojourn/core/internal'
import { Backoff, jitteredDelay } from '@sojourn/net'
import { Channel, type ChannelHandler } from './channel.js'
import type { ClientSettings, ConnectionChange } from './options.js'
import { ServerChoice } from './server-choice.js'

export interface RouteHandler
  extends Omit<ChannelHandler, 'onWelcome' | 'onFirstPong' | 'onDrain' | 'onImpaired' | 'onOverdue' | 'onClose'> {
  /** Calls use this channel from now on. */
  onOpen(channel: Channel): void
  /** A spare channel has opened or failed, after the client has moved to another server. */
  onLateSpare?(): void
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

/** A new call makes the client redial before its backoff is over, but no sooner than this after the last attempt. */
const HURRIED_DELAY_MS = 250

const REPLACED_REASON = 'the client uses another connection'
const IMPAIRED_REASON =
  'UNAVAILABLE: the server is unready, or cannot meet its default levels, or is full, or has started without its peers'
const NO_REASON_GIVEN = 'the connection ended'

/** Matches the reasons with which a channel and its WebSocket give up on a server. */
const DIAL_TIMEOUT = /LINK_TIMEOUT|timed out/

/** Refusals that a retry would not change. */
const FINAL_CODES: readonly ErrorCode[] = ['TOKEN_REFUSED', 'LINK_VERSION']

/** Describes why no server accepts the client. */
export interface Outage {
  /** Has the code of a final refusal, or UNAVAILABLE. */
  readonly error: SojournError
  /** True if retrying cannot help, for example because the token was refused. */
  readonly isFinal: boolean
}

/** A channel that is being dialed. */
interface DialAttempt {
  readonly onWelcome: (channel: Channel) => void
  onFailure: () => void
}

export class Route {
  /** The id under which servers remember answers to this client. */
  readonly clientId: string
  readonly choice: ServerChoice<string>
  readonly #settings: ClientSettings
  readonly #handler: RouteHandler
  #current: Channel | undefined
  /** Previous channels that still wait for answers. */
  readonly #drainingChannels = new Set<Channel>()
  readonly #dialing = new Map<Channel, DialAttempt>()
  /** A silent channel with unanswered calls, and its spare, until that has opened or failed. */
  #recovery: { readonly lost: Channel; readonly spare: Channel } | undefined
  /** Set during a survey: the channels that it has opened. */
  #surveyed: Channel[] | undefined
  /** Set between two rounds of attempts: when the last one ended (monotonic). */
  #pausedAt: number | undefined
  /** When the backoff allows the next round (monotonic). */
  #nextRoundAt: number | undefined
  /** Schedules the next search for a server, or the next survey. */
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
    this.choice = new ServerChoice(settings.urls, settings.clock)
    this.#task = new Task(settings.clock)
    const { random, maxReconnectDelayMs: maxMs } = settings
    this.clientId = random.bytes(16).toHex()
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
    const isBackingOff = this.#dialing.size === 0 && !this.#backoff.isFresh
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

  /** True while the spare for a lost channel is being dialed. */
  awaitsSpareFor(lost: Channel): boolean {
    return this.#recovery?.lost === lost && !this.#recovery.spare.isWelcomed
  }

  /** Returns a channel whose server remembers the calls of a lost one. */
  resumptionOf(lost: Channel): Channel | undefined {
    return [this.#current, this.#recovery?.spare].find((channel) => channel?.isWelcomed && channel.canResume(lost))
  }

  /** Brings the next attempt forward for a new call, unless all servers have answered, and turned the client away. */
  hurry(): void {
    const { clock, isBetweenProcesses } = this.#settings
    if (this.#pausedAt === undefined || isBetweenProcesses) return
    const dueAt = this.#pausedAt + HURRIED_DELAY_MS
    this.#pausedAt = undefined
    const isTurnedAway = (why: string) => [...FINAL_CODES, 'OVERLOADED'].some((code) => why.startsWith(code))
    if (dueAt >= this.#nextRoundAt! || [...this.#refusals.values()].every(isTurnedAway)) return
    this.#task.after(Math.max(0, dueAt - clock.monotonic()), () => this.#dialInOrder(this.choice.order))
  }

  /** Tries these addresses in order. If none can be reached, tries all again after a pause. */
  #dialInOrder([url, ...rest]: readonly string[]): void {
    this.#pausedAt = undefined
    if (this.#task.isClosed) return
    if (url === undefined) {
      this.#backOff()
      return
    }
    const onFailure = () => this.#dialInOrder(rest)
    const spare = this.#attemptAt(url)
    if (spare) spare.onFailure = onFailure
    else this.#dial(url, { onWelcome: (channel) => this.#makeCurrent(channel), onFailure })
  }

  #attemptAt(url: string): DialAttempt | undefined {
    return [...this.#dialing].find(([channel]) => channel.url === url)?.[1]
  }

  #backOff(): void {
    const { clock, outageAfterMs } = this.#settings
    const now = clock.monotonic()
    this.#allFailedAt ??= now
    const untilOutageMs = this.#allFailedAt + outageAfterMs - now
    this.#hasKeptFailing = untilOutageMs <= 0
    this.#handler.onOutage()
    // An outage is declared only when an attempt fails, so schedule one for the moment at which it would begin. An
    // extra round that a new call has triggered does not change the schedule.
    const delayMs =
      this.#nextRoundAt === undefined
        ? Math.min(this.#backoff.next(), this.#hasKeptFailing ? Infinity : Math.ceil(untilOutageMs))
        : Math.max(0, this.#nextRoundAt - now)
    this.#nextRoundAt = now + delayMs
    this.#pausedAt = now
    this.#task.after(delayMs, () => {
      this.#nextRoundAt = undefined
      this.#dialInOrder(this.choice.order)
    })
  }

  /** Dials the server of a quiet channel again. That channel is given up only if it is still quiet afterwards. */
  #dialSpare(quiet: Channel): void {
    if (this.#attemptAt(quiet.url)) return
    const why = 'LINK_CLOSED: the connection has not survived a pause of this process'
    const { heardAt } = quiet
    const isStillQuiet = () => quiet.heardAt === heardAt
    this.#dial(quiet.url, {
      onWelcome: (spare) => {
        if (this.#current && this.#current !== quiet) return this.#finishCallsOn(spare)
        if (this.#current && !isStillQuiet()) return this.#discard(spare)
        // Closing the channel starts a search for a server, which `#makeCurrent` cancels at once.
        quiet.close(why)
        this.#makeCurrent(spare)
      },
      // Pending I/O comes first, because the spare may have timed out while this process was blocked again.
      onFailure: () => this.#settings.clock.soon(() => isStillQuiet() && quiet.close(why)),
    })
  }

  /** Uses a late spare only for the calls that wait for it. Returning to its server takes a survey. */
  #finishCallsOn(spare: Channel): void {
    this.#handler.onLateSpare?.()
    if (spare.pendingCalls > 0) this.#drainingChannels.add(spare)
    else this.#discard(spare)
  }

  #dial(url: string, attempt: DialAttempt): void {
    const handler: ChannelHandler = {
      ...this.#handler,
      onWelcome: (channel) => {
        attempt.onWelcome(channel)
        this.#dialing.delete(channel)
        if (channel === this.#recovery?.spare) this.#recovery = undefined
      },
      onFirstPong: (channel) => {
        // Resetting the backoff earlier would let clients flood a server that accepts them and then fails.
        if (channel === this.#current) this.#backoff.reset()
      },
      onAnswer: (channel, answer) => {
        this.#handler.onAnswer(channel, answer)
        // A server without shards of its own learns only from a probe that its region misses the quorums.
        if (answer.type === 'failed' && answer.code === 'QUORUM_UNMET') this.#doubt(channel)
        if (channel.pendingCalls === 0 && this.#drainingChannels.has(channel)) channel.close(REPLACED_REASON)
      },
      onInvalidation: (channel, keys) => {
        if (channel === this.#current) this.#handler.onInvalidation(channel, keys)
      },
      onImpaired: (channel) => this.#doubt(channel),
      onOverdue: (channel) => {
        if (channel === this.#current && !this.#settings.isBetweenProcesses) this.#dialSpare(channel)
      },
      onDrain: (channel) => this.#onDrain(channel),
      onClose: (channel, why) => {
        const wasAwaited = this.#dialing.delete(channel)
        if (channel === this.#recovery?.spare) {
          this.#recovery = undefined
          if (this.#current) this.#handler.onLateSpare?.()
        }
        if (channel.isWelcomed) return this.#onChannelClosed(channel, why)
        if (!wasAwaited) return
        if (!this.#current) this.#refusals.set(url, why || NO_REASON_GIVEN)
        if (url !== this.#current?.url) this.choice.record(url, DIAL_TIMEOUT.test(why) ? 'silent' : 'unknown')
        this.#reportLinkChange({ state: 'refused', url, why })
        attempt.onFailure()
      },
    }
    this.#dialing.set(new Channel(url, this.clientId, this.#settings, handler), attempt)
  }

  /** Ends the search or survey, and closes the channels that it has opened, except a needed spare and those to one address. */
  #stopSearching(keptUrl?: string): void {
    const channels = [...this.#dialing.keys(), ...(this.#surveyed ?? [])].filter(({ url }) => url !== keptUrl)
    this.#task.cancel()
    this.#surveyed = undefined
    this.#pausedAt = undefined
    this.#nextRoundAt = undefined
    for (const channel of channels) {
      if (channel === this.#recovery?.spare && !this.#task.isClosed) continue
      this.#dialing.delete(channel)
      this.#discard(channel)
    }
  }

  /**
   * Closes a channel that has carried no call. A server that did not know the client must forget it again. Otherwise, it
   * would claim on the next channel to remember the client's earlier writes.
   */
  #discard(channel: Channel): void {
    const isStranger = channel.isWelcomed && channel.welcome.resumes === undefined
    channel.close(isStranger || this.#task.isClosed ? CLIENT_CLOSED_REASON : REPLACED_REASON)
  }

  #makeCurrent(channel: Channel): void {
    const { urls } = this.#settings
    const previous = this.#current
    if (channel.isClosed) return
    this.#stopSearching(channel.url)
    this.#current = channel
    this.choice.use(channel.url)
    this.#refusals.clear()
    this.#allFailedAt = undefined
    if (previous) this.#retire(previous)
    // Waiting calls are sent before `linkChanged`, whose handler may make calls that must come after them.
    this.#handler.onOpen(channel)
    if (channel.owners) this.#handler.onOwners(channel, channel.owners)
    this.#scheduleSurvey()
    this.#reportLinkChange({ state: 'up', url: channel.url, region: channel.region })
    if (previous === undefined) return
    const isNearer = urls.indexOf(channel.url) < urls.indexOf(previous.url)
    this.#reportDown(previous, isNearer ? 'a nearer server is available again' : IMPAIRED_REASON)
  }

  #dropCurrent(): void {
    this.#silentSince = this.silentSince ?? blameClockOf(this.#settings.clock).monotonic()
    this.#current = undefined
  }

  #reportDown({ url, welcome }: Channel, why: string): void {
    this.#reportLinkChange({ state: 'down', url, region: welcome.region, why })
  }

  /** Calls the app's `linkChanged`. Its errors are rethrown later, so that they cannot break a channel or a search. */
  #reportLinkChange(change: ConnectionChange): void {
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
    else this.#settings.clock.soon(() => channel.close(REPLACED_REASON))
  }

  #scheduleSurvey(): void {
    if (!this.choice.needsSurvey) return
    const { random, failbackMs } = this.#settings
    this.#task.after(jitteredDelay(failbackMs, random, MIN_JITTER_SHARE), () => this.#survey())
  }

  #doubt(channel: Channel): void {
    if (channel === this.#current && !this.#surveyed && this.choice.doubt()) void this.#survey()
  }

  /** Moves to a better server if there is one. Calls use the current channel meanwhile. */
  async #survey(): Promise<void> {
    const own = this.#current!
    const surveyed: Channel[] = []
    this.#task.cancel()
    this.#surveyed = surveyed
    const reach = (url: string) =>
      new Promise<Channel | undefined>((resolve) => {
        if (this.#surveyed !== surveyed || surveyed.some((channel) => channel.url === url)) return resolve(undefined)
        const onWelcome = (channel: Channel) => {
          surveyed.push(channel)
          resolve(channel)
        }
        this.#dial(url, { onWelcome, onFailure: () => resolve(undefined) })
      })
    const better = await this.choice.survey(own, reach)
    if (this.#surveyed !== surveyed) return
    if (better && !better.isClosed) return this.#makeCurrent(better)
    this.#stopSearching(own.url)
    this.#scheduleSurvey()
  }

  #onDrain(channel: Channel): void {
    if (this.#surveyed?.includes(channel)) this.#discard(channel)
    if (channel !== this.#current) return
    this.#retire(channel)
    this.#stopSearching()
    this.choice.record(channel.url, 'impaired')
    this.#reportDown(channel, 'LINK_CLOSED: the server is stopping')
    this.#reconnect()
  }

  #onChannelClosed(channel: Channel, why: string): void {
    this.#drainingChannels.delete(channel)
    const isCurrent = this.#current === channel
    if (isCurrent) {
      this.#dropCurrent()
      this.#stopSearching(channel.url)
      this.#refusals.set(channel.url, why || NO_REASON_GIVEN)
    }
    this.#handler.onChannelLost(channel, why)
    if (isCurrent) this.#reportDown(channel, why)
    if (!isCurrent || this.#task.isClosed) return
    // Otherwise, the same server comes first, because it remembers the pending calls.
    if (channel.isSilent && this.#settings.urls.length > 1) {
      this.choice.record(channel.url, 'silent')
      this.#dialSpare(channel)
      const spare = [...this.#dialing.keys()].find(({ url }) => url === channel.url)
      if (spare && channel.pendingCalls > 0) this.#recovery ??= { lost: channel, spare }
    }
    this.#reconnect()
  }

  /** Searches for a server at once, or after a delay if the last channels were short-lived. */
  #reconnect(): void {
    if (this.#backoff.isFresh) {
      this.#backoff.skip()
      this.#dialInOrder(this.choice.order)
    } else this.#task.after(this.#backoff.next(), () => this.#dialInOrder(this.choice.order))
  }

  /** Stops reconnecting, and closes the connections once their calls are answered. */
  closeWhenDrained(): void {
    void this.#task.close()
    this.#stopSearching()
    if (this.#current) this.#retire(this.#current)
  }

  close(): void {
    void this.#task.close()
    this.#stopSearching()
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
