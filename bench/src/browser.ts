/**
 * The load generator: users who keep their cookies and check every answer. It speaks just enough HTTP, because it
 * shares the cores with the app.
 */
import { connect, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { TOUCH_GRANULARITY_MS } from './renewals.js'
import type { Size } from './session-data.js'

/** A connection that stays open, with one request at a time. */
class Connection {
  readonly #socket: Socket
  #received = ''
  #waiting: { resolve(response: string): void; reject(error: Error): void } | undefined

  constructor(port: number, timeoutMs: number) {
    const fail = (reason: string) => {
      this.#waiting?.reject(new Error(reason))
      this.close()
    }
    this.#socket = connect(port, '127.0.0.1')
      .setNoDelay()
      .setEncoding('latin1')
      .setTimeout(timeoutMs)
      .on('data', (text: string) => this.#receive(text))
      .on('timeout', () => this.#waiting && fail(`no answer within ${timeoutMs} ms`))
      .on('error', ({ message }) => fail(message))
      .on('close', () => fail('the connection was closed'))
  }

  get isClosed(): boolean {
    return this.#socket.destroyed
  }

  #receive(text: string): void {
    const received = this.#received + text
    const headEnd = received.indexOf('\r\n\r\n')
    const length = Number(/\r\ncontent-length: (\d+)/i.exec(received)?.[1])
    const isWhole = headEnd >= 0 && received.length >= headEnd + 4 + length
    this.#received = isWhole ? '' : received
    if (!isWhole) return
    this.#waiting?.resolve(received)
    this.#waiting = undefined
  }

  /** Resolves with the head and the body of the response. */
  send(request: string): Promise<string> {
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject }
      this.#socket.write(request, 'latin1')
    })
  }

  close(): void {
    this.#socket.destroy()
  }
}

/** One user of the app. Each of its answers has the session's count of views. */
interface User {
  readonly cookies: Map<string, string>
  cookieHeader: string
  views: number
  /** The time from which a renewal of the session is due, by `performance.now()`. */
  renewalDueAt: number
}

/** The store's clock and timers have whole milliseconds. */
const CLOCK_MARGIN_MS = 5

const newUser = (): User => ({ cookies: new Map(), cookieHeader: '', views: 0, renewalDueAt: 0 })

/** Numbers the users, so that no two share a subject. */
let logins = 0

/** Sends the requests of one or more users, one at a time. */
export class Browser {
  readonly #timeoutMs: number
  readonly #connections = new Map<number, Connection>()
  readonly #users: User[] = []
  #user = newUser()
  #turn: number

  constructor(number: number, timeoutMs: number) {
    this.#turn = number
    this.#timeoutMs = timeoutMs
  }

  /** @throws unless the status is 200 */
  async #get<Body>(port: number, path: string): Promise<Body> {
    let connection = this.#connections.get(port)
    if (connection === undefined || connection.isClosed) {
      connection = new Connection(port, this.#timeoutMs)
      this.#connections.set(port, connection)
    }
    const headers = `Host: localhost\r\nSec-Fetch-Site: none\r\n${this.#user.cookieHeader}`
    const response = await connection.send(`GET ${path} HTTP/1.1\r\n${headers}\r\n`)
    if (!response.startsWith('HTTP/1.1 200 ')) throw new Error(`GET ${path}: ${response.split('\r\n', 1)[0]}`)
    for (const [, name, value] of response.matchAll(/\r\nset-cookie: ([^=]+)=([^;\r]*)/gi)) this.#keep(name!, value!)
    return JSON.parse(response.slice(response.indexOf('\r\n\r\n') + 4))
  }

  async #viewsAt(port: number, path: string): Promise<number> {
    const { views } = await this.#get<{ views: number }>(port, path)
    if (!path.startsWith('/read')) this.#user.renewalDueAt = performance.now() + TOUCH_GRANULARITY_MS + CLOCK_MARGIN_MS
    return views
  }

  /** Returns the expiry that Sojourn has stored for the session. */
  async storedExpiry(port: number): Promise<number> {
    return (await this.#get<{ expiresAt: number }>(port, '/expiry')).expiresAt
  }

  #keep(name: string, value: string): void {
    if (value === '') this.#user.cookies.delete(name)
    else this.#user.cookies.set(name, value)
    this.#user.cookieHeader = `Cookie: ${[...this.#user.cookies].map((pair) => pair.join('=')).join('; ')}\r\n`
  }

  /** Continues with a random one of its first `count` users. */
  pickUser(count: number): void {
    this.#user = this.#users[Math.floor(Math.random() * Math.min(count, this.#users.length))] ?? this.#user
  }

  /** Like {@link pickUser}, for a user whose renewal is due. If there is none, it waits for the first. */
  async pickPausedUser(count: number): Promise<void> {
    this.pickUser(count)
    if (this.#user.renewalDueAt <= performance.now()) return
    for (const user of this.#users.slice(0, Math.ceil(count)))
      if (user.renewalDueAt < this.#user.renewalDueAt) this.#user = user
    while (this.#user.renewalDueAt > performance.now()) await pause(CLOCK_MARGIN_MS)
  }

  /** Adds a user, and continues with it. */
  async logIn(port: number, size: Size = 'cart of 10'): Promise<void> {
    this.#user = newUser()
    this.#users.push(this.#user)
    this.#user.views = await this.#viewsAt(port, `/login?user=${logins++}&size=${encodeURIComponent(size)}`)
  }

  /** Reads the session. False if the answer does not show the latest write. */
  async read(port: number, handlerMs = 0): Promise<boolean> {
    return (await this.#viewsAt(port, handlerMs > 0 ? `/read/${handlerMs}` : '/read')) === this.#user.views
  }

  /** Reads the session of a user who has paused, which renews it. False if the answer does not show the latest write. */
  async renew(port: number): Promise<boolean> {
    return (await this.#viewsAt(port, '/renew')) === this.#user.views
  }

  /** Edits one line of the cart. False if the answer does not show the latest count of views. */
  async editCart(port: number): Promise<boolean> {
    return (await this.#viewsAt(port, '/line')) === this.#user.views
  }

  /** Reads the session and counts a view. False if that did not build on the latest write. */
  async write(port: number, handlerMs = 0): Promise<boolean> {
    const expected = this.#user.views + 1
    this.#user.views = await this.#viewsAt(port, handlerMs > 0 ? `/write/${handlerMs}` : '/')
    return this.#user.views === expected
  }

  /** Each of the ports in turn, as a load balancer without sticky sessions picks them. */
  nextOf(ports: readonly number[]): number {
    return ports[this.#turn++ % ports.length]!
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close()
  }
}

export interface Load {
  readonly browsers: readonly Browser[]
  readonly ports: readonly number[]
  /** How many of the browsers' users send requests. Default: all. */
  readonly users?: number
  /** The shares of the requests that count a view, edit the cart, or read and renew. The others only read. */
  readonly writes: number
  readonly edits?: number
  readonly renewals?: number
  /** A user waits for a random time up to this before each request. Default: no pause. */
  readonly maxPauseMs?: number
}

export interface Traffic {
  readonly ms: number
  /** Of the answered requests, in milliseconds. */
  readonly latencies: readonly number[]
  /** The number of answers that did not show the user's latest write. */
  readonly stale: number
  /** The reasons of the failed requests. */
  readonly failures: readonly string[]
}

/** Keeps a user whose requests fail at once from using a whole core. */
const RETRY_MS = 100

/**
 * Steps of the golden ratio spread a user's pauses evenly over their range. A read is stale after a short pause, so with
 * random pauses, the share of stale reads would differ from run to run.
 */
const PAUSE_STEP = (Math.sqrt(5) - 1) / 2

/** @param dice from 0 to 1 */
const requestOf = ({ writes, edits = 0, renewals = 0 }: Load, dice: number) => {
  if (dice < writes) return 'write'
  if (dice < writes + edits) return 'editCart'
  return dice < writes + edits + renewals ? 'renew' : 'read'
}

/** Lets each user send one request after the other, and begin none after the time is up. */
export const browse = async (load: Load, ms: number): Promise<Traffic> => {
  const { browsers, ports, users = Infinity, maxPauseMs } = load
  const start = performance.now()
  const latencies: number[] = []
  const failures: string[] = []
  let stale = 0
  const visit = async (browser: Browser) => {
    let pauseShare = Math.random()
    do {
      pauseShare = (pauseShare + PAUSE_STEP) % 1
      if (maxPauseMs) await pause(pauseShare * maxPauseMs)
      const port = browser.nextOf(ports)
      const request = requestOf(load, Math.random())
      if (request === 'renew') await browser.pickPausedUser(users / browsers.length)
      else browser.pickUser(users / browsers.length)
      const sentAt = performance.now()
      try {
        if (!(await browser[request](port))) stale++
        latencies.push(performance.now() - sentAt)
      } catch (error) {
        failures.push((error as Error).message)
        await pause(RETRY_MS)
      }
    } while (performance.now() - start < ms)
  }
  await Promise.all(browsers.map(visit))
  return { ms: performance.now() - start, latencies, stale, failures }
}

/**
 * Lets a paused user of each browser read and then renew, and looks into Sojourn's store after each request.
 * @throws unless only the renewal has moved the session's expiry
 */
export const checkRenewals = async ({ browsers, ports }: Pick<Load, 'browsers' | 'ports'>): Promise<void> => {
  const check = async (browser: Browser) => {
    await browser.pickPausedUser(Infinity)
    const port = browser.nextOf(ports)
    const before = await browser.storedExpiry(port)
    await browser.read(port)
    if ((await browser.storedExpiry(port)) !== before) throw new Error('a plain read has renewed its session')
    await browser.renew(port)
    if ((await browser.storedExpiry(port)) <= before) throw new Error('a renewal was not written')
  }
  await Promise.all(browsers.map(check))
}

/** @throws if a request failed */
export const answered = (traffic: Traffic): Traffic => {
  const { failures } = traffic
  if (failures.length > 0) throw new Error(`${failures.length} requests failed, the first with: ${failures[0]}`)
  return traffic
}

/** @throws if a request failed, or a session was stale or lost */
export const flawless = (traffic: Traffic): Traffic => {
  const { stale, latencies } = answered(traffic)
  if (stale > 0) throw new Error(`${stale} of ${latencies.length} answers showed a stale or lost session`)
  return traffic
}
