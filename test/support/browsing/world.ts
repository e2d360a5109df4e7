/** Runs a history with browsers, a shared cache, an app and a store. A seed decides the order of events. */
import { setImmediate as turn } from 'node:timers/promises'
import { type Clock, type LockCalls, type SessionApi, SojournError, systemClock } from '@sojourn/core/internal'
import { openReplica, type Replica } from '@sojourn/replica'
import { CookieJar, parse } from 'tough-cookie'
import { seeded } from '../seeded.js'
import type { Answer, App, Route } from './apps.js'
import { handle, type Seen, userOf } from './handler.js'
import { type History, IDLE_MS, type Plan, type Round } from './history.js'

const REAL_NOW = Date.now
const SITE = 'http://localhost/'
const BROWSERS = ['A', 'B'] as const
const STORE_CALLS = new Set<unknown>('create get open save replace touch end elevate rotate isLive'.split(' '))
/** Turns of the event loop without a call of the store, after which only the world can make something happen. */
const QUIET_TURNS = 2
const MAX_IDLE_STEPS = 100

/** The status of a request that the app has not seen. */
export const FROM_CACHE = -1

/** A request and its response. Ticks count the events of the history. */
export interface Exchange extends Plan {
  readonly name: string
  /** In idle timeouts. */
  readonly time: number
  readonly sentAt: number
  /** The tick at which the handler began. */
  begunAt?: number
  /** The tick at which it logged in or out. */
  switchedAt?: number
  /** The tick at which it returned. */
  handledAt: number
  /** The tick at which the response left the app. */
  answeredAt: number
  /** The tick at which it reached the browser. */
  arrivedAt: number
  /** The session ids in the request, and in the response. That of a deleted cookie is empty. */
  readonly sentIds: readonly string[]
  setIds: readonly string[]
  /** True if it had no cookie, or only dead ones, which count as none. */
  lacksCookie?: boolean
  /** True if the request or its response had a guest's spare cookie. */
  hasSpare?: boolean
  status: number
  seen?: Seen
  /** The fault of the store while the app had the request. */
  fault?: Round['fault']
}

/** The calls that a region or a client repeats by itself when their answer is lost. */
const REPEATED_CALLS = new Set<unknown>(['get', 'open', 'isLive', 'touch'])

const idIn = (value: string): string => /^(?:s%3A)?([\w.-]*)/.exec(value)![1]!.replace(/^([\w-]{32})\..*/, '$1')

/** Time stands still unless a history moves it. */
const stillClock = () => {
  let now = Date.UTC(2030, 0, 1)
  const advance = (ms: number) => {
    now += ms
  }
  return { ...systemClock, now: () => now, monotonic: () => now, uptime: () => undefined, advance }
}

export class World {
  readonly clock: Clock & { advance(ms: number): void } = stillClock()
  #store: Replica | undefined
  #play: Play | undefined

  /** The store, with the delays and faults of the history that is being played. */
  readonly sessions = new Proxy({} as SessionApi, {
    get: (_, name) => {
      const store = this.#store!
      const member = Reflect.get(store, name, store)
      const play = this.#play
      if (typeof member !== 'function') return member
      if (play && name === 'turn') return play.turn
      if (play && /Now$/.test(String(name)) && play.isStoreTroubled) return undefined
      if (!play || !(STORE_CALLS.has(name) || /Now$/.test(String(name)))) return member.bind(store)
      return (...args: unknown[]) => play.call(() => member.apply(store, args), REPEATED_CALLS.has(name))
    },
  })

  readonly route: Route = (path, session) => this.#play!.route(path, session)

  /** Starts with an empty store. */
  async reset(): Promise<void> {
    await this.close()
    // For express-session and the cookie jar.
    Date.now = this.clock.now
    const options = { session: { idleTimeout: IDLE_MS }, subjectKey: 'names the users of simulated browsers' }
    this.#store = await openReplica({ region: 'eu', location: ':memory:', ports: { clock: this.clock }, ...options })
  }

  async close(): Promise<void> {
    await this.#store?.close()
    Date.now = REAL_NOW
  }

  async play(history: History, app: App): Promise<readonly Exchange[]> {
    const play = new Play(app, this.#store!, history.isStoreSlow)
    this.#play = play
    for (const round of history.rounds) {
      this.clock.advance(Math.round(round.wait * IDLE_MS))
      await play.round(round, round === history.rounds.at(-1))
    }
    return play.exchanges
  }

  /** Returns a sentence for each refused login that has left a session. */
  async unheldLogins(exchanges: readonly Exchange[]): Promise<string[]> {
    const faults: string[] = []
    for (const { name } of exchanges.filter(({ steps }) => steps.includes('login too large')))
      for await (const { handle } of this.#store!.sessionsOf(userOf(name, 'login too large'))) {
        faults.push(`the refused login ${name} has left a device`)
        await this.#store!.endHandle(handle)
      }
    return faults
  }
}

class Play {
  readonly exchanges: Exchange[] = []
  readonly #app: App
  readonly #store: Replica
  readonly #isStoreSlow: boolean
  readonly #jars = BROWSERS.map(() => new CookieJar())
  /** The browsers' ids that have opened nothing after a wait, which lasts over a minute, or after a refused login. */
  readonly #deadIds = new Set<string>()
  /** The asset, if the cache that both browsers share has kept it. */
  #cached: Answer | undefined
  /** Events that can happen next, in any order. */
  readonly #ready: (() => void)[] = []
  /** Calls on their way to a slow store, which keep their order. */
  readonly #queued: (() => void)[] = []
  #calling = 0
  #fault: Round['fault'] = 'none'
  #callsBefore = 0
  /** The index of the first exchange among those that overlap now. */
  #first = 0
  #tick = 0
  #time = 0

  constructor(app: App, store: Replica, isStoreSlow: boolean) {
    this.#app = app
    this.#store = store
    this.#isStoreSlow = isStoreSlow
  }

  get isStoreTroubled(): boolean {
    return this.#isStoreSlow || this.#fault !== 'none'
  }

  async round({ wait, job, fault, callsBefore, requests, order, looks }: Round, isLast: boolean): Promise<void> {
    this.#time += wait
    for (const id of [0, 1].flatMap((browser) => this.#idsOf(browser))) {
      if (job) await this.#store.touch(id)
      if ((wait > 0 || this.#isOfRefusedLogin(id)) && !(await this.#store.get(id))) this.#deadIds.add(id)
    }
    this.#fault = fault
    this.#callsBefore = callsBefore
    await this.#overlap(requests, order)
    this.#fault = 'none'
    const browsers = new Set((isLast ? this.exchanges : looks ? requests : []).map(({ browser }) => browser))
    for (const browser of browsers)
      await this.#overlap([{ browser, kind: 'page', steps: isLast ? ['take'] : [] }], order)
  }

  async #overlap(requests: readonly Plan[], order: number): Promise<void> {
    const random = seeded(order)
    this.#first = this.exchanges.length
    for (const plan of requests) this.#ready.push(() => void this.#send(plan))
    const open = () => this.exchanges.slice(this.#first).find(({ arrivedAt }) => arrivedAt === Number.POSITIVE_INFINITY)
    for (let idle = 0; this.#ready.length > 0 || open(); idle++) {
      if (idle === MAX_IDLE_STEPS) throw new Error(`${open()!.name} gets no answer`)
      if (this.#ready.length > 0) idle = 0
      this.#ready.splice(this.#ready.length && random.below(this.#ready.length), 1)[0]?.()
      for (let quiet = 0; quiet < QUIET_TURNS; quiet = this.#calling > 0 ? 0 : quiet + 1) await turn()
    }
  }

  #pause = (): Promise<void> => new Promise((resolve) => this.#ready.push(resolve))

  #idsOf(browser: number): string[] {
    return this.#jars[browser]!.getCookiesSync(SITE).map(({ value }) => idIn(value))
  }

  /** True if a response set the id before the store refused its login, so that no session may ever have had it. */
  #isOfRefusedLogin(id: string): boolean {
    return this.exchanges.some(
      ({ steps, status, sentIds, setIds }) =>
        steps.includes('login too large') && status === 0 && setIds.includes(id) && !sentIds.includes(id),
    )
  }

  async #send(plan: Plan): Promise<void> {
    const { browser, kind } = plan
    const jar = this.#jars[browser]!
    const held = kind === 'return' ? [] : jar.getCookiesSync(SITE)
    const name = `${BROWSERS[browser]}${String(this.exchanges.length).padStart(2, '0')}`
    const pending = {
      handledAt: 0,
      answeredAt: Number.POSITIVE_INFINITY,
      arrivedAt: Number.POSITIVE_INFINITY,
      setIds: [],
      status: 0,
    }
    const sentIds = held.map(({ value }) => idIn(value))
    const exchange: Exchange = { ...plan, ...pending, name, time: this.#time, sentAt: this.#tick++, sentIds }
    exchange.lacksCookie = sentIds.every((id) => this.#deadIds.has(id))
    this.exchanges.push(exchange)
    const headers = {
      ...(held.length > 0 && { cookie: held.map((cookie) => cookie.cookieString()).join('; ') }),
      ...(kind === 'return' && { 'sec-fetch-site': 'cross-site', origin: 'https://bank.invalid' }),
    }
    const cached = kind === 'asset' ? this.#cached : undefined
    const answer =
      cached ?? (await this.#app({ method: kind === 'return' ? 'POST' : 'GET', path: `/${name}`, headers }))
    exchange.answeredAt = this.#tick++
    if (kind === 'asset' && /public/.test(answer.cacheControl) && !/private|no-store/.test(answer.cacheControl))
      this.#cached = answer
    await this.#pause()
    const cookies = answer.cookies.map((line) => parse(line)!)
    for (const cookie of cookies) {
      // The jar would count Max-Age from the last use.
      if (typeof cookie.maxAge === 'number') cookie.expires = new Date(Date.now() + cookie.maxAge * 1_000)
      cookie.maxAge = null
      jar.setCookieSync(cookie, SITE)
    }
    exchange.setIds = cookies.map(({ value }) => idIn(value))
    exchange.hasSpare = [...held, ...cookies].some(({ key }) => key.endsWith('-guest'))
    exchange.arrivedAt = this.#tick++
    exchange.status = cached ? FROM_CACHE : answer.status
    if (answer.status === 200 && (kind === 'page' || kind === 'return'))
      exchange.seen = JSON.parse(answer.body || 'null')
  }

  async route(path: string, session: Parameters<Route>[1]): ReturnType<Route> {
    const exchange = this.exchanges[Number(path.slice(-2))]!
    const { name, steps, kind } = exchange
    exchange.begunAt = this.#tick++
    const switches = () => {
      exchange.switchedAt = this.#tick++
    }
    const seen = await handle({ name, steps, pause: this.#pause, switches }, session)
    exchange.handledAt = this.#tick++
    if (kind === 'asset') return { headers: { 'cache-control': 'public, max-age=31536000, immutable' }, body: 'a {}' }
    return kind === 'beacon' ? { headers: {} } : { headers: {}, body: JSON.stringify(seen) }
  }

  /** @param isRepeated true if a region or a client repeats the call by itself when its answer is lost */
  call(make: () => unknown, isRepeated: boolean): unknown {
    return this.isStoreTroubled ? this.#callTroubled(make, isRepeated) : this.#counted(make())
  }

  /** Only the first call for a lock meets delays and faults. The others depend on time, which stands still. */
  readonly turn: LockCalls['turn'] = async (handle, options) => {
    const ask = () => this.#store.turn(handle, options)
    return options.step === 'take' && options.place === undefined ? (this.call(ask, true) as Promise<number>) : ask()
  }

  #counted(made: unknown): unknown {
    if (!(made instanceof Promise)) return made
    this.#calling++
    return made.finally(() => this.#calling--)
  }

  async #callTroubled(make: () => unknown, isRepeated: boolean): Promise<unknown> {
    if (this.#isStoreSlow) {
      this.#ready.push(() => this.#queued.shift()!())
      await new Promise<void>((resolve) => this.#queued.push(resolve))
    }
    const fault = this.#callsBefore-- > 0 || (isRepeated && this.#fault === 'loses') ? 'none' : this.#fault
    if (fault !== 'none' && fault !== 'away') this.#fault = 'none'
    // A response may leave before its save, so the whole round counts.
    if (fault !== 'none') for (const exchange of this.exchanges.slice(this.#first)) exchange.fault = fault
    if (fault === 'away' || fault === 'refuses') throw new SojournError('UNAVAILABLE', 'no server can be reached')
    try {
      return await this.#counted(make())
    } finally {
      if (this.#isStoreSlow) await this.#pause()
      // biome-ignore lint/correctness/noUnsafeFinally: a refusal is an answer that can be lost, too.
      if (fault === 'loses') throw new SojournError('CONNECTION_LOST', 'the owner died', { mayHaveApplied: true })
    }
  }
}
