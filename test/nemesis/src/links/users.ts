/** The users of `npm run nemesis:links`. Each has a ledger, which judges every answer and, in the end, every region. */
import { pause } from '../pause.js'
import { oneOf } from '../processes/random.js'
import type { RegionName } from '../schedule.js'
import type { Instance, Request } from '../soak/instance.js'
import { type Edit, Ledger, type Shown } from '../soak/ledger.js'
import { newTokens } from '../soak/shoppers.js'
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
const MAX_NOTES = 5

interface User {
  readonly name: string
  cookie: string
  readonly ledger: Ledger
  /** The region that gets the user's requests. */
  home: RegionName
  /** True if the user logged in before the links were last drained, so that every region has the session. */
  isSpread: boolean
  isBusy: boolean
  /** True while the user alternates between regions, with the option `follow`. */
  follows?: boolean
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

const inParallel = async <T>(items: readonly T[], work: (item: T) => Promise<unknown>): Promise<void> => {
  let next = 0
  const worker = async () => {
    while (next < items.length) await work(items[next++]!)
  }
  await Promise.all(Array.from({ length: AT_ONCE }, worker))
}

/** Returns an instance of a region; undefined while the region is stopped. */
export type Balancer = (region: RegionName) => Pick<Instance, 'send'> | undefined

export class Users {
  readonly #pick: Balancer
  readonly #random: () => number
  readonly #note: (text: string) => void
  readonly #live: User[] = []
  readonly #loggedOut: User[] = []
  /** The number of logged-out users that an audit has seen. */
  #auditedLogouts = 0
  #tally = newTally()
  #names = 0

  constructor(pick: Balancer, random: () => number, note: (text: string) => void) {
    this.#pick = pick
    this.#random = random
    this.#note = note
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
    if (++this.#tally.wrong <= MAX_NOTES) this.#note(`WRONG: ${text}`)
  }

  /** Resolves with undefined if the request failed, or if the region is stopped, which is no failure of the store. */
  async #send(region: RegionName, request: Request): Promise<(Shown & { cookie: string | undefined }) | undefined> {
    const instance = this.#pick(region)
    if (instance === undefined) return undefined
    this.#tally.requests++
    const response = await instance.send(request).catch(({ code }: NodeJS.ErrnoException) => String(code))
    if (typeof response !== 'string' && response.status === 200)
      return { ...(JSON.parse(response.text) as Shown), cookie: response.cookie }
    const reason = typeof response === 'string' ? response : response.status
    if (++this.#tally.failed <= MAX_NOTES) this.#note(`a request in ${region} failed with ${reason}`)
    return undefined
  }

  async #request(user: User, region: RegionName, edit: Edit = {}): Promise<Shown | undefined> {
    const item = edit.add ?? edit.remove
    const method = edit.add ? 'POST' : edit.remove ? 'DELETE' : 'GET'
    const judge = user.ledger.begin(region, Date.now(), edit)
    const path = `${item ? `/cart/${item}` : '/'}${user.follows ? '?follow' : ''}`
    const shown = await this.#send(region, { method, path, cookie: user.cookie })
    if (shown === undefined) return undefined
    if (item) this.#tally.changedBytes += EDIT_BYTES
    const broken = judge(shown, Date.now())
    if (user.follows) {
      user.cookie = shown.cookie ?? user.cookie
      if (!user.ledger.isCurrentIn(region)) broken.push('the page lacks a write from the other region')
    }
    if (broken.length > 0) this.#wrong(`${broken.join('; ')} in ${region}, for ${user.name}`)
    return shown
  }

  async #logIn(region: RegionName): Promise<void> {
    const name = `user-${++this.#names}`
    const body = { user: name, tokens: newTokens() }
    const cookie = (await this.#send(region, { method: 'POST', path: '/login', body }))?.cookie
    if (cookie === undefined) return
    this.#tally.changedBytes += SESSION_BYTES
    const forEver = Number.POSITIVE_INFINITY
    const ledger = new Ledger({ user: name, region, cart: [], at: Date.now(), idleMs: forEver, lifetimeMs: forEver })
    this.#live.push({ name, cookie, ledger, home: region, isSpread: false, isBusy: false, login: 'live' })
  }

  /** Logs new users in, as fast as the region answers. */
  logIn(region: RegionName, count: number): Promise<void> {
    return inParallel(Array.from({ length: count }), () => this.#logIn(region))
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
        if (await this.#request(user, region, this.#nextEdit(user))) user.home = region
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
    await this.#request(user, user.home, kind === 'edit' ? edit : {})
    if (performance.now() - startedAt > SLOW_MS) this.#tally.slow++
    user.isBusy = false
  }

  /** Users of the region edit their carts, as fast as it answers. */
  edit(region: RegionName, count: number): Promise<void> {
    const isThere = ({ home }: User) => home === region
    return inParallel(Array.from({ length: count }), () => this.#visit(this.#idleUser(isThere), 'edit'))
  }

  /** Makes steady traffic until the signal, however the regions answer, and then waits for the last answers. */
  async shop(writesPerSecond: number, signal: AbortSignal): Promise<void> {
    const open = new Set<Promise<void>>()
    const stepMs = 1_000 / (writesPerSecond * (1 + 1 / WRITES_PER_READ))
    for (let sent = 0, start = performance.now(); !signal.aborted; sent++) {
      if (open.size < MAX_OPEN) {
        const kind = sent % (WRITES_PER_READ + 1) === 0 ? 'read' : 'edit'
        const visit: Promise<void> = this.#visit(this.#idleUser(), kind).then(() => void open.delete(visit))
        open.add(visit)
      }
      await pause(Math.max(0, start + (sent + 1) * stepMs - performance.now()), signal)
    }
    await Promise.all(open)
  }

  /** Resolves with true if the logout was acknowledged. */
  async #logOut(user: User): Promise<boolean> {
    this.#live.splice(this.#live.indexOf(user), 1)
    this.#loggedOut.push(user)
    user.login = 'unknown'
    const acknowledge = user.ledger.beginLogout(user.home)
    if (!(await this.#send(user.home, { method: 'POST', path: '/logout', cookie: user.cookie }))) return false
    acknowledge()
    user.login = 'ended'
    this.#tally.changedBytes += EDIT_BYTES
    return true
  }

  /** Logs the oldest users out, or new ones in, until there are this many. */
  async resize(count: number, region: RegionName): Promise<void> {
    await inParallel(this.#live.slice(0, Math.max(0, this.count - count)), (user) => this.#logOut(user))
    await this.logIn(region, count - this.count)
  }

  /**
   * Logs a user out in one region, and presents the old cookie in another until it is refused.
   * @param linked resolves when the regions are linked. The time before that does not count
   * @returns the delay; infinite beyond `patienceMs`, and undefined if no logout could be made
   */
  async timeLogout(
    from: RegionName,
    to: RegionName,
    linked: Promise<void>,
    patienceMs: number,
  ): Promise<number | undefined> {
    const user = this.#idleUser(({ home, isSpread }) => isSpread && home === from)
    if (user === undefined || this.#pick(from) === undefined) return undefined
    user.isBusy = true
    // A region that does not have the session yet would refuse the cookie, too.
    const isKnown = (await this.#request(user, to))?.user === user.name
    user.isBusy = false
    if (!isKnown || !(await this.#logOut(user))) return undefined
    await linked
    for (const start = performance.now(); ; ) {
      const isRefused = (await this.#request(user, to))?.user === null
      const ms = performance.now() - start
      if (isRefused) return ms
      if (ms > patienceMs) return Number.POSITIVE_INFINITY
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
    await inParallel([...this.#live, ...loggedOut], async (user) => {
      const answers: (Shown | undefined)[] = []
      for (const region of regions)
        answers.push((await this.#request(user, region)) ?? (await this.#request(user, region)))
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
