import type { Account, Shop } from '../app/shop.js'
import { pause } from '../pause.js'
import { oneOf, randomFrom } from '../random.js'
import { REGIONS, type RegionName } from '../wires.js'
import { SESSION } from './fleet.js'

/** The mean time between two requests of a user. */
export const THINK_MS = 2000
/** A region must be current after this many outdated answers without a fault. Failed requests do not count. */
const MAX_OUTDATED = 60
/** Covers the granularity of renewals, and adjustments of the clock. */
const MARGIN_MS = 60_000
const MAX_DEAD_COOKIES = 2000

/** A cookie that must open no login in these regions, from this time on. */
interface DeadCookie {
  readonly cookie: string
  readonly regions: readonly RegionName[]
  readonly from: number
  readonly rule: string
}

interface Visit extends Account {
  readonly random: () => number
  /** After this time, the session may have expired in a region that has not seen its changes. */
  readonly until: number
}

export class Shoppers {
  readonly #shop: Shop
  readonly #isCalm: () => boolean
  readonly #signal: AbortSignal
  readonly #dead: DeadCookie[] = []
  #items = 0

  constructor(shop: Shop, isCalm: () => boolean, signal: AbortSignal) {
    this.#shop = shop
    this.#isCalm = isCalm
    this.#signal = signal
  }

  /** One user after the other, until the signal. */
  async run(seed: number): Promise<void> {
    const random = randomFrom(seed)
    for (let count = 0; await this.#think(random); count++) {
      const home = oneOf(REGIONS, random)
      const visit = await this.#logIn(`user-${seed}-${count}`, home, random)
      if (visit) await this.#browse(visit, home)
      for (let tries = 0; tries < 2 && (await this.#think(random)); tries++) await this.#tryDeadCookie(random)
    }
  }

  async #think(random: () => number): Promise<boolean> {
    await pause(random() * 2 * THINK_MS, this.#signal)
    return !this.#signal.aborted
  }

  async #logIn(user: string, region: RegionName, random: () => number): Promise<Visit | undefined> {
    const cart = random() < 0.5 ? [`item-${++this.#items}`] : []
    const guest = cart[0]
      ? await this.#shop.send(region, { method: 'POST', path: `/cart/${cart[0]}` })
      : { cookie: undefined }
    if (!guest) return undefined
    const at = Date.now()
    const [idleMs, lifetimeMs] = [SESSION.idleTimeout - MARGIN_MS, SESSION.maxLifetime - MARGIN_MS]
    const account = await this.#shop.logIn(user, region, { guestCookie: guest.cookie, cart, idleMs, lifetimeMs })
    if (!account) return undefined
    if (guest.cookie) this.#bury({ cookie: guest.cookie, regions: [region], from: at, rule: 'CRED-3' }, random)
    const from = Date.now() + SESSION.maxLifetime + MARGIN_MS
    this.#bury({ cookie: account.cookie, regions: REGIONS, from, rule: 'EXP-1' }, random)
    return { ...account, random, until: at + idleMs }
  }

  async #browse(visit: Visit, home: RegionName): Promise<void> {
    const { random, ledger } = visit
    // A few users stay for longer than the idle timeout.
    for (let steps = random() < 0.02 ? 250 : 3 + random() * 20; steps > 0 && (await this.#think(random)); steps--) {
      const region = random() < 0.8 ? home : oneOf(REGIONS, random)
      const cart = ledger.cartIn(region)
      const choice = random()
      if (choice < 0.6) await this.#shop.request(visit, region)
      else if (choice < 0.7 + cart.length / 50 && cart.length > 0)
        await this.#shop.request(visit, region, { remove: oneOf(cart, random) })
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
      const logout = this.#shop.logOut(visit, home)
      // A write beside the logout must not undo it.
      const write = random() < 0.3 && this.#add(visit, oneOf(REGIONS, random))
      await Promise.all([logout, write])
    }
    // Elsewhere, a guest's answer can also mean that the login has yet to arrive.
    const seen = REGIONS.filter((region) => ledger.loginIn(region) !== 'unknown')
    await this.#shop.request(visit, home)
    for (const region of seen) await this.#await(visit, region, 'the logout', () => ledger.loginIn(region) === 'ended')
    const regions = seen.filter((region) => ledger.loginIn(region) === 'ended')
    this.#bury({ cookie, regions, from: 0, rule: 'END-1' }, random)
  }

  /** Reads in a region until something has arrived there. */
  async #await(visit: Visit, region: RegionName, what: string, hasArrived: () => boolean): Promise<void> {
    for (let outdated = 0; !hasArrived() && Date.now() < visit.until && (await this.#think(visit.random));) {
      if ((await this.#shop.request(visit, region)) && this.#isCalm()) outdated++
      if (outdated > MAX_OUTDATED) return this.#shop.report(visit, `[CONV-5] ${region} does not get ${what}`)
    }
  }

  #add(visit: Visit, region: RegionName): Promise<unknown> {
    return this.#shop.request(visit, region, { add: `item-${++this.#items}` })
  }

  #bury(dead: DeadCookie, random: () => number): void {
    this.#dead[Math.min(this.#dead.length, Math.floor(random() * MAX_DEAD_COOKIES))] = dead
  }

  async #tryDeadCookie(random: () => number): Promise<void> {
    const due = this.#dead.filter(({ from }) => from <= Date.now())
    if (due.length === 0) return
    const { cookie, regions, rule } = oneOf(due, random)
    const region = oneOf(regions, random)
    const answer = await this.#shop.send(region, { method: 'GET', path: '/', cookie })
    if (answer && (answer.user !== null || answer.cart.length > 0))
      this.#shop.observer.violated(`[${rule}] an old cookie opens the session of ${answer.user} in ${region}`)
  }
}
