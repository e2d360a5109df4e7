import type { Edit, Shown } from '../app/ledger.js'
import { type Account, type Balancer, type EndedRequest, NO_INSTANCE, Shop } from '../app/shop.js'
import { atRate, inParallel, pause } from '../pause.js'
import { oneOf } from '../random.js'
import type { RegionName } from '../wires.js'
import { SLOW_MS } from './judge.js'

/** The nominal sizes of changes. They are fixed, so that the product is not measured against itself. */
export const SESSION_BYTES = 4_500
const EDIT_BYTES = 200

const MAX_CART = 4
/** The concurrent requests of a burst. */
const AT_ONCE = 16
/** Steady traffic skips its requests while this many are unanswered. */
const MAX_OPEN = 400
/** Steady traffic makes one read for this many writes. */
const WRITES_PER_READ = 2
const MIN_POLL_MS = 50
/** The time between two requests of a user who alternates between regions. */
const TRIP_EVERY_MS = 3_000
/** Further failed or wrong answers of a tally are only counted. */
const MAX_LOGGED = 5

interface User extends Account {
  /** The region that gets the user's requests. */
  home: RegionName
  /** True if the user logged in before the links were last drained, so that every region has the session. */
  isSpread: boolean
  isBusy: boolean
  /** `unknown` after a logout without an answer. */
  login: 'live' | 'ended' | 'unknown'
}

export interface Tally {
  requests: number
  failed: number
  /** The slow requests of users in their own region. */
  slow: number
  wrong: number
  changedBytes: number
}

const newTally = (): Tally => ({ requests: 0, failed: 0, slow: 0, wrong: 0, changedBytes: 0 })

export class Users {
  readonly #shop: Shop
  readonly #random: () => number
  readonly #log: (text: string) => void
  readonly #live: User[] = []
  readonly #loggedOut: User[] = []
  /** The number of logged-out users that an audit has seen. */
  #auditedLogouts = 0
  #tally = newTally()
  #names = 0

  constructor(pick: Balancer, random: () => number, log: (text: string) => void) {
    this.#shop = new Shop(pick, { ended: (request) => this.#count(request), violated: (text) => this.#wrong(text) })
    this.#random = random
    this.#log = log
  }

  get count(): number {
    return this.#live.length
  }

  get tally(): Readonly<Tally> {
    return this.#tally
  }

  /** Returns the tally, and begins a new one. */
  takeTally(): Tally {
    const tally = this.#tally
    this.#tally = newTally()
    return tally
  }

  /** Divides the users between these regions. Call it only when every region has all writes. */
  settleIn(homes: readonly RegionName[]): void {
    for (const [index, user] of this.#live.entries()) {
      user.home = homes[index % homes.length]!
      user.isSpread = true
    }
  }

  /** Call it when a region is removed, after an audit has shown its writes in the others. */
  forget(region: RegionName): void {
    for (const { ledger } of [...this.#live, ...this.#loggedOut]) ledger.forget(region)
  }

  #wrong(text: string): void {
    if (++this.#tally.wrong <= MAX_LOGGED) this.#log(`WRONG: ${text}`)
  }

  #count({ region, method, path, status }: EndedRequest): void {
    // A region that is stopped is no failure of the store.
    if (status === NO_INSTANCE) return
    this.#tally.requests++
    if (status === 200 && method !== 'GET') this.#tally.changedBytes += path === '/login' ? SESSION_BYTES : EDIT_BYTES
    if (status !== 200 && ++this.#tally.failed <= MAX_LOGGED) this.#log(`a request in ${region} failed with ${status}`)
  }

  async #logIn(home: RegionName): Promise<void> {
    const account = await this.#shop.logIn(`user-${++this.#names}`, home)
    if (account) this.#live.push({ ...account, home, isSpread: false, isBusy: false, login: 'live' })
  }

  /** Logs new users in, as fast as the region answers. */
  logIn(region: RegionName, count: number): Promise<void> {
    return inParallel(AT_ONCE, Array.from({ length: count }), () => this.#logIn(region))
  }

  /** Returns a random user without a request under way; undefined if a few tries find none. */
  #idleUser(fits: (user: User) => boolean = () => true): User | undefined {
    for (let tries = 0; tries < 50 && this.#live.length > 0; tries++) {
      const user = oneOf(this.#live, this.#random)
      if (!user.isBusy && fits(user)) return user
    }
    return undefined
  }

  #nextEdit({ ledger, home }: User): Edit {
    const cart = ledger.cartIn(home)
    return cart.length < MAX_CART ? { add: `item-${++this.#names}` } : { remove: oneOf(cart, this.#random) }
  }

  /**
   * Some users edit their carts with `follow` until the signal: at home, and from `linked` on in `eu` and `us` by turns.
   * Call it when every region has all writes.
   * @returns the duration of each request that changed the region
   */
  async alternate(count: number, linked: Promise<void>, signal: AbortSignal): Promise<number[]> {
    const tripsMs: number[] = []
    let isLinked = false
    void linked.then(() => {
      isLinked = true
    })
    const travel = async (user: User, index: number) => {
      user.isBusy = user.follows = true
      await pause((index / count) * TRIP_EVERY_MS, signal)
      while (!signal.aborted) {
        const away = user.home === 'eu' ? 'us' : 'eu'
        const region = isLinked ? away : user.home
        const startedAt = performance.now()
        if (await this.#shop.request(user, region, this.#nextEdit(user))) user.home = region
        if (region === away) tripsMs.push(performance.now() - startedAt)
        await pause(TRIP_EVERY_MS, signal)
      }
      user.isBusy = user.follows = false
    }
    await Promise.all(
      this.#live
        .filter(({ isBusy }) => !isBusy)
        .slice(0, count)
        .map(travel),
    )
    return tripsMs
  }

  /** Makes one request in the user's own region. */
  async #visit(user: User | undefined, kind: 'read' | 'edit'): Promise<void> {
    if (user === undefined) return
    const edit = this.#nextEdit(user)
    user.isBusy = true
    const startedAt = performance.now()
    await this.#shop.request(user, user.home, kind === 'edit' ? edit : {})
    if (performance.now() - startedAt > SLOW_MS) this.#tally.slow++
    user.isBusy = false
  }

  /** Users of the region edit their carts, as fast as it answers. */
  edit(region: RegionName, count: number): Promise<void> {
    const isThere = ({ home }: User) => home === region
    return inParallel(AT_ONCE, Array.from({ length: count }), () => this.#visit(this.#idleUser(isThere), 'edit'))
  }

  /** Makes steady traffic until the signal, however the regions answer, and then waits for the last answers. */
  shop(writesPerSecond: number, signal: AbortSignal): Promise<void> {
    return atRate(writesPerSecond * (1 + 1 / WRITES_PER_READ), signal, async (number, open) => {
      if (open < MAX_OPEN) await this.#visit(this.#idleUser(), number % (WRITES_PER_READ + 1) === 0 ? 'read' : 'edit')
    })
  }

  /** Resolves with true if the logout was acknowledged. */
  async #logOut(user: User): Promise<boolean> {
    this.#live.splice(this.#live.indexOf(user), 1)
    this.#loggedOut.push(user)
    user.login = 'unknown'
    if (!(await this.#shop.logOut(user, user.home))) return false
    user.login = 'ended'
    return true
  }

  /** Logs the oldest users out, or new ones in, until there are this many. */
  async resize(count: number, region: RegionName): Promise<void> {
    await inParallel(AT_ONCE, this.#live.slice(0, Math.max(0, this.count - count)), (user) => this.#logOut(user))
    await this.logIn(region, count - this.count)
  }

  /**
   * Logs a user out in one region, and presents the old cookie in another until it is refused.
   * @param linked resolves when the regions are linked. The time before that does not count
   * @returns the delay; infinite beyond `maxWaitMs`, and undefined if no logout could be made
   */
  async timeLogout(
    from: RegionName,
    to: RegionName,
    linked: Promise<void>,
    maxWaitMs: number,
  ): Promise<number | undefined> {
    const user = this.#idleUser(({ home, isSpread }) => isSpread && home === from)
    if (user === undefined || this.#shop.pick(from) === undefined) return undefined
    user.isBusy = true
    // A region that does not have the session yet would refuse the cookie, too.
    const isKnown = (await this.#shop.request(user, to))?.user === user.name
    user.isBusy = false
    if (!isKnown || !(await this.#logOut(user))) return undefined
    await linked
    for (const start = performance.now(); ;) {
      const isRefused = (await this.#shop.request(user, to))?.user === null
      const ms = performance.now() - start
      if (isRefused) return ms
      if (ms > maxWaitMs) return Number.POSITIVE_INFINITY
      await pause(Math.max(MIN_POLL_MS, ms / 10))
    }
  }

  /**
   * Reads the sessions in every region, and counts each difference from the ledger as wrong. Call it only when every
   * region has all writes.
   * @param logouts `new` leaves out those that an earlier audit has seen
   */
  async audit(regions: readonly RegionName[], logouts: 'new' | 'all'): Promise<void> {
    const loggedOut = this.#loggedOut.slice(logouts === 'all' ? 0 : this.#auditedLogouts)
    this.#auditedLogouts = this.#loggedOut.length
    await inParallel(AT_ONCE, [...this.#live, ...loggedOut], async (user) => {
      const answers: (Shown | undefined)[] = []
      for (const region of regions)
        answers.push((await this.#shop.request(user, region)) ?? (await this.#shop.request(user, region)))
      const isRight = (shown: Shown | undefined, region: RegionName): boolean => {
        if (shown === undefined || JSON.stringify(shown.cart) !== JSON.stringify(answers[0]?.cart)) return false
        if (user.login === 'unknown') return shown.user === answers[0]?.user
        return user.login === 'ended' ? shown.user === null : shown.user !== null && user.ledger.isCurrentIn(region)
      }
      if (regions.every((region, index) => isRight(answers[index], region))) return
      const shown = answers.map((each, index) => `${regions[index]}: ${each ? `${each.user} [${each.cart}]` : 'fails'}`)
      this.#wrong(`the ${user.login} session of ${user.name} differs from the ledger (${shown.join(', ')})`)
    })
  }
}
