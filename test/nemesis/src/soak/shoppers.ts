/** The users of the soak, who log in, shop, travel and log out. The ledger judges every answer that they get. */
import { randomBytes } from 'node:crypto'
import { pause } from '../pause.js'
import { oneOf, randomFrom } from '../processes/random.js'
import { REGIONS, type RegionName } from '../schedule.js'
import { type Fleet, SESSION } from './fleet.js'
import type { Request } from './instance.js'
import { type Edit, Ledger, type Shown } from './ledger.js'

/** The mean time between two requests of a user. */
export const THINK_MS = 2000
/** A region must be current after this many outdated answers without a fault. Failed requests do not count. */
const MAX_OUTDATED = 60
/** Covers the granularity of renewals, and adjustments of the clock. */
const MARGIN_MS = 60_000
const MAX_DEAD_COOKIES = 2000

/** As large as those of an identity provider: with a cart, a session has about 4.5 kB. */
export const newTokens = () => ({
  access: randomBytes(2_100).toString('base64url'),
  id: randomBytes(1_100).toString('base64url'),
})

export interface Observer {
  answered(method: Request['method'], ms: number): void
  /** A request whose outcome is unknown. */
  failed(region: RegionName, why: string): void
  violated(text: string): void
}

type Answer = Shown & { readonly cookie: string | undefined }

/** A cookie that must open no login in these regions, from this time on. */
interface DeadCookie {
  readonly cookie: string
  readonly regions: readonly RegionName[]
  readonly from: number
  readonly rule: string
}

interface Visit {
  readonly user: string
  readonly cookie: string
  readonly ledger: Ledger
  readonly random: () => number
  /** After this time, the session may have expired in a region that has not seen its changes. */
  readonly until: number
  /** The latest requests and their answers, for the report of a violation. */
  readonly history: string[]
}

export class Shoppers {
  readonly #fleet: Pick<Fleet, 'pick' | 'phase'>
  readonly #observer: Observer
  readonly #signal: AbortSignal
  readonly #dead: DeadCookie[] = []
  #items = 0

  constructor(fleet: Pick<Fleet, 'pick' | 'phase'>, observer: Observer, signal: AbortSignal) {
    this.#fleet = fleet
    this.#observer = observer
    this.#signal = signal
  }

  /** One user after the other, until the signal. */
  async run(seed: number): Promise<void> {
    const random = randomFrom(seed)
    for (let count = 0; await this.#think(random); count++) {
      const home = oneOf(REGIONS, random)
      const visit = await this.#logIn(`user-${seed}-${count}`, home, random)
      if (visit) await this.#shop(visit, home)
      for (let tries = 0; tries < 2 && (await this.#think(random)); tries++) await this.#tryDeadCookie(random)
    }
  }

  async #think(random: () => number): Promise<boolean> {
    await pause(random() * 2 * THINK_MS, this.#signal)
    return !this.#signal.aborted
  }

  /** Resolves with undefined if the outcome is unknown. */
  async #send(region: RegionName, request: Request): Promise<Answer | undefined> {
    const start = performance.now()
    const response = await (this.#fleet.pick(region)?.send(request) ?? Promise.reject({ code: 'no instance' })).catch(
      ({ code }: NodeJS.ErrnoException) => String(code === 'ABORT_ERR' ? 'timeout' : code),
    )
    if (typeof response === 'string') this.#observer.failed(region, response)
    else if (response.status === 503) this.#observer.failed(region, 'status 503')
    else if (response.status !== 200)
      this.#observer.violated(`[WEB-2] ${request.method} ${request.path} in ${region} has status ${response.status}`)
    else {
      this.#observer.answered(request.method, performance.now() - start)
      return { ...(JSON.parse(response.text) as Shown), cookie: response.cookie }
    }
    return undefined
  }

  async #logIn(user: string, region: RegionName, random: () => number): Promise<Visit | undefined> {
    const cart = random() < 0.5 ? [`item-${++this.#items}`] : []
    const guest = cart[0]
      ? await this.#send(region, { method: 'POST', path: `/cart/${cart[0]}` })
      : { cookie: undefined }
    if (!guest) return undefined
    const at = Date.now()
    const login = await this.#send(region, {
      method: 'POST',
      path: '/login',
      cookie: guest.cookie,
      body: { user, tokens: newTokens() },
    })
    if (!login) return undefined
    const { cookie } = login
    if (!cookie || cookie === guest.cookie || login.user !== user || String(login.cart) !== String(cart)) {
      this.#observer.violated(`[WEB-3] the login of ${user} in ${region} has no new cookie, or the cart ${login.cart}`)
      return undefined
    }
    if (guest.cookie) this.#bury({ cookie: guest.cookie, regions: [region], from: at, rule: 'CRED-3' }, random)
    const from = Date.now() + SESSION.maxLifetime + MARGIN_MS
    this.#bury({ cookie, regions: REGIONS, from, rule: 'EXP-1' }, random)
    const [idleMs, lifetimeMs] = [SESSION.idleTimeout - MARGIN_MS, SESSION.maxLifetime - MARGIN_MS]
    const ledger = new Ledger({ user, region, cart, at, idleMs, lifetimeMs })
    return { user, cookie, ledger, random, until: at + idleMs, history: [] }
  }

  async #shop(visit: Visit, home: RegionName): Promise<void> {
    const { random, ledger } = visit
    // A few users stay for longer than the idle timeout.
    for (let steps = random() < 0.02 ? 250 : 3 + random() * 20; steps > 0 && (await this.#think(random)); steps--) {
      const region = random() < 0.8 ? home : oneOf(REGIONS, random)
      const cart = ledger.cartIn(region)
      const choice = random()
      if (choice < 0.6) await this.#request(visit, region)
      else if (choice < 0.7 + cart.length / 50 && cart.length > 0)
        await this.#request(visit, region, { remove: oneOf(cart, random) })
      else if (choice < 0.95) await this.#add(visit, region)
      else await Promise.all([this.#add(visit, region), this.#add(visit, oneOf(REGIONS, random))])
    }
    if (random() < 0.6)
      for (const region of REGIONS) await this.#await(visit, region, 'its changes', () => ledger.isCurrentIn(region))
    // The others leave their sessions to expire.
    if (random() < 0.7) await this.#logOut(visit, home)
  }

  async #logOut(visit: Visit, home: RegionName): Promise<void> {
    const { random, ledger, cookie } = visit
    while (ledger.loginIn(home) !== 'ended') {
      if (!(await this.#think(random))) return
      const acknowledge = ledger.beginLogout(home)
      const logout = this.#send(home, { method: 'POST', path: '/logout', cookie })
      // A write beside the logout must not undo it.
      const write = random() < 0.3 && this.#add(visit, oneOf(REGIONS, random))
      if (await logout) acknowledge()
      await write
    }
    // Elsewhere, a guest's answer can also mean that the login has yet to arrive.
    const seen = REGIONS.filter((region) => ledger.loginIn(region) !== 'unknown')
    await this.#request(visit, home)
    for (const region of seen) await this.#await(visit, region, 'the logout', () => ledger.loginIn(region) === 'ended')
    const regions = seen.filter((region) => ledger.loginIn(region) === 'ended')
    this.#bury({ cookie, regions, from: 0, rule: 'END-1' }, random)
  }

  /** Reads in a region until something has arrived there. */
  async #await(visit: Visit, region: RegionName, what: string, hasArrived: () => boolean): Promise<void> {
    for (let outdated = 0; !hasArrived() && Date.now() < visit.until && (await this.#think(visit.random)); ) {
      if ((await this.#request(visit, region)) && this.#fleet.phase === 'calm') outdated++
      if (outdated > MAX_OUTDATED) return this.#report(visit, `[CONV-5] ${region} does not get ${what}`)
    }
  }

  #add(visit: Visit, region: RegionName): Promise<boolean> {
    return this.#request(visit, region, { add: `item-${++this.#items}` })
  }

  /** Resolves with true if it was answered. */
  async #request(visit: Visit, region: RegionName, edit: Edit = {}): Promise<boolean> {
    const item = edit.add ?? edit.remove
    const method = edit.add ? 'POST' : edit.remove ? 'DELETE' : 'GET'
    const path = item ? `/cart/${item}` : '/'
    const judge = visit.ledger.begin(region, Date.now(), edit)
    const answer = await this.#send(region, { method, path, cookie: visit.cookie })
    const result = answer ? `${answer.user} [${answer.cart}]` : 'unknown'
    visit.history.push(`${new Date().toISOString()} ${region} ${method} ${path}: ${result}`)
    const broken = answer ? judge(answer, Date.now()) : []
    if (broken.length > 0) this.#report(visit, `${broken.join('; ')} in ${region}`)
    return answer !== undefined
  }

  #report({ user, history }: Visit, text: string): void {
    this.#observer.violated([`${text}, for ${user}`, ...history.splice(0).slice(-30)].join('\n    '))
  }

  #bury(dead: DeadCookie, random: () => number): void {
    this.#dead[Math.min(this.#dead.length, Math.floor(random() * MAX_DEAD_COOKIES))] = dead
  }

  async #tryDeadCookie(random: () => number): Promise<void> {
    const due = this.#dead.filter(({ from }) => from <= Date.now())
    if (due.length === 0) return
    const { cookie, regions, rule } = oneOf(due, random)
    const region = oneOf(regions, random)
    const answer = await this.#send(region, { method: 'GET', path: '/', cookie })
    if (answer && (answer.user !== null || answer.cart.length > 0))
      this.#observer.violated(`[${rule}] an old cookie opens the session of ${answer.user} in ${region}`)
  }
}
