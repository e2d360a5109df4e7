/** Keeps a connection to the nearest server that can be reached: dials, waits, fails over, and returns. */
import type { ErrorCode, SessionKey } from '@sojourn/core/internal'
import { parseError, SojournError, Task } from '@sojourn/core/internal'
import { Backoff, jittered } from '@sojourn/net'
import type { Answer, Pushed, ShardOwners } from '@sojourn/wire'
import { Channel, type ChannelHandler } from './channel.js'
import type { ClientSettings, LinkChange } from './options.js'

export interface RouteHandler {
  /** Calls go over this channel from now on. */
  opened(channel: Channel): void
  answered(channel: Channel, answer: Answer): void
  changed(channel: Channel, keys: readonly SessionKey[]): void
  pushed(channel: Channel, pushed: Pushed): void
  told(owners: ShardOwners): void
  settled(): number
  /** The channel ended. Its open calls will get no answer on it. */
  lost(channel: Channel, why: string): void
  /** No server accepts the client. See {@link Route.away}. */
  away(): void
}

/** Tells the server that the client will not return, so that it can forget its answers. */
const CLIENT_CLOSES = 'CLIENT_CLOSED: the client closes'

/** The pause before the second attempt. It doubles with each further one. */
const MIN_DELAY_MS = 50
/** Each pause is random, and at least this share of it, so that the clients of a lost server do not return all at once. */
const LEAST_SHARE = 0.5

const ENDED = 'the connection ended'

/** Refusals that a further attempt would not change. */
const FINAL: readonly ErrorCode[] = ['TOKEN_REFUSED', 'LINK_VERSION']

export interface Away {
  /** Has the code of a final refusal, or UNAVAILABLE. */
  readonly error: SojournError
  readonly isFinal: boolean
}

export class Route {
  /** The id under which servers remember answers to this client. */
  readonly client: string
  readonly #settings: ClientSettings
  readonly #handler: RouteHandler
  #current: Channel | undefined
  /** Former channels that still wait for answers. */
  readonly #retired = new Set<Channel>()
  /** The channel that is being dialed. */
  #attempt: Channel | undefined
  /** The next search. */
  readonly #task: Task
  readonly #backoff: Backoff
  /** The latest refusal of each address since the last channel. */
  readonly #refusals = new Map<string, string>()
  /** True if all addresses were tried since the last channel. */
  #isAway = false

  constructor(settings: ClientSettings, handler: RouteHandler) {
    this.#settings = settings
    this.#handler = handler
    this.#task = new Task(settings.clock)
    const { random, maxReconnectDelayMs: maxMs } = settings
    this.client = Buffer.from(random.bytes(16)).toString('hex')
    this.#backoff = new Backoff({ random, minMs: MIN_DELAY_MS, maxMs, leastShare: LEAST_SHARE })
    this.#search(settings.urls)
  }

  get current(): Channel | undefined {
    return this.#current
  }

  /** True if a lost server is tried again at once, and may still answer its calls. */
  get isSeeking(): boolean {
    const isWaiting = this.#attempt === undefined && !this.#backoff.isFresh
    return !this.#current && !this.#isAway && !this.#task.isClosed && !isWaiting
  }

  /** True if former connections still wait for answers. */
  get isWaiting(): boolean {
    return this.#retired.size > 0
  }

  /** Says why there is no server. Undefined while there is one, and until all addresses were tried. */
  get away(): Away | undefined {
    if (!this.#isAway) return undefined
    const refusals = [...this.#refusals].map(([url, why]) => refusalOf(url, why))
    // A server that did not answer may return, and accept the client.
    const isFinal = refusals.length > 0 && refusals.every(({ code }) => FINAL.includes(code))
    return { error: isFinal ? refusals[0]! : this.unavailable(), isFinal }
  }

  /**
   * Makes an error with the latest refusal of each address.
   * @param how says how long the client waited
   */
  unavailable(how = ''): SojournError {
    const { urls } = this.#settings
    const said = urls.map((url) => `${shown(url)} (${this.#refusals.get(url) ?? 'no answer yet'})`)
    return new SojournError('UNAVAILABLE', `the client reaches no server${how}: ${said.join('; ')}`)
  }

  /** Tries these addresses in order. If none can be reached, tries all again after a pause. */
  #search(urls: readonly string[]): void {
    const [url, ...rest] = urls
    if (this.#task.isClosed) return
    if (url === undefined) this.#rest()
    else this.#dial(url, () => this.#search(rest))
  }

  #rest(): void {
    this.#isAway = true
    this.#handler.away()
    this.#task.after(this.#backoff.next(), () => this.#search(this.#settings.urls))
  }

  /** Uses the server if it accepts the client. Otherwise calls `failed`. */
  #dial(url: string, failed: () => void): void {
    let isIn = false
    const handler: ChannelHandler = {
      welcomed: (channel) => {
        isIn = true
        this.#attempt = undefined
        this.#adopt(channel)
      },
      proven: (channel) => {
        // Resetting the pause earlier would let clients storm a server that accepts them and then fails.
        if (channel === this.#current) this.#backoff.reset()
      },
      answered: (channel, answer) => {
        this.#handler.answered(channel, answer)
        if (channel.waiting === 0 && this.#retired.has(channel)) channel.close('the client uses another connection')
      },
      changed: (channel, keys) => {
        if (channel === this.#current) this.#handler.changed(channel, keys)
      },
      pushed: (channel, pushed) => this.#handler.pushed(channel, pushed),
      told: (channel, owners) => {
        if (channel === this.#current) this.#handler.told(owners)
      },
      drain: (channel) => {
        if (channel !== this.#current) return
        this.#retire(channel)
        this.#report({
          state: 'down',
          url,
          region: channel.welcome.region,
          why: 'LINK_CLOSED: the server is stopping',
        })
        this.#seek([...this.#settings.urls.filter((other) => other !== url), url])
      },
      settled: () => this.#handler.settled(),
      closed: (channel, why) => {
        if (isIn) return this.#lost(channel, why)
        this.#attempt = undefined
        if (this.#task.isClosed) return
        if (!this.#current) this.#refusals.set(url, why || ENDED)
        this.#report({ state: 'refused', url, why })
        failed()
      },
    }
    this.#attempt = new Channel(url, this.client, this.#settings, handler)
  }

  #adopt(channel: Channel): void {
    const before = this.#current
    this.#current = channel
    this.#refusals.clear()
    this.#isAway = false
    if (before) this.#retire(before)
    // Waiting calls are sent before `linkChanged`, whose handler may make calls that must come after them.
    this.#handler.opened(channel)
    this.#lookNearerLater()
    this.#report({ state: 'up', url: channel.url, region: channel.welcome.region })
    if (before)
      this.#report({
        state: 'down',
        url: before.url,
        region: before.welcome.region,
        why: 'a nearer server is available again',
      })
  }

  /** An error of the app's handler must not end a channel or a search. */
  #report(change: LinkChange): void {
    try {
      this.#settings.linkChanged(change)
    } catch (error) {
      this.#settings.clock.soon(() => {
        throw error
      })
    }
  }

  #retire(channel: Channel): void {
    if (this.#current === channel) this.#current = undefined
    if (channel.waiting > 0) this.#retired.add(channel)
    // In a later turn, because this channel may be reading a frame now.
    else this.#settings.clock.soon(() => channel.close('the client uses another connection'))
  }

  #lookNearerLater(): void {
    this.#task.cancel()
    const { urls, random, failbackMs } = this.#settings
    const at = this.#current ? urls.indexOf(this.#current.url) : 0
    if (at <= 0) return
    const delayMs = jittered(failbackMs, random, LEAST_SHARE)
    this.#task.after(delayMs, () => this.#lookNearer(urls.slice(0, at)))
  }

  #lookNearer(urls: readonly string[]): void {
    const [url, ...rest] = urls
    if (this.#task.isClosed || this.#current === undefined || this.#attempt) return
    if (url === undefined) this.#lookNearerLater()
    else this.#dial(url, () => this.#lookNearer(rest))
  }

  #lost(channel: Channel, why: string): void {
    this.#retired.delete(channel)
    const isCurrent = this.#current === channel
    if (isCurrent) {
      this.#current = undefined
      this.#task.cancel()
      this.#refusals.set(channel.url, why || ENDED)
    }
    this.#handler.lost(channel, why)
    if (isCurrent) this.#report({ state: 'down', url: channel.url, region: channel.welcome.region, why })
    if (!isCurrent || this.#task.isClosed) return
    // The same server first, because it remembers the open calls.
    this.#seek([channel.url, ...this.#settings.urls.filter((other) => other !== channel.url)])
  }

  /** Searches at once, or after a pause if the last channels were short-lived. */
  #seek(urls: readonly string[]): void {
    this.#task.cancel()
    this.#attempt?.close('the client needs another server at once')
    if (this.#backoff.isFresh) {
      this.#backoff.skip()
      this.#search(urls)
    } else this.#task.after(this.#backoff.next(), () => this.#search(urls))
  }

  /** Ends the connections when their calls are answered. */
  leave(): void {
    void this.#task.close()
    this.#attempt?.close(CLIENT_CLOSES)
    if (this.#current) this.#retire(this.#current)
  }

  close(): void {
    void this.#task.close()
    this.#attempt?.close(CLIENT_CLOSES)
    for (const channel of [...this.#retired]) channel.close(CLIENT_CLOSES)
    this.#current?.close(CLIENT_CLOSES)
  }
}

/** @param why the reason of a close. If it begins with an error code, the error gets that code */
const refusalOf = (url: string, why: string): SojournError => {
  const text = `${why} (${shown(url)})`
  return parseError(text) ?? new SojournError('UNAVAILABLE', text)
}

/** The address without user, password and query, which may be secret. */
const shown = (url: string): string => {
  const { protocol, host, pathname } = new URL(url)
  return `${protocol}//${host}${pathname === '/' ? '' : pathname}`
}
