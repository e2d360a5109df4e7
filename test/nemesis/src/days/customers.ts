import { type Account, type EndedRequest, Shop } from '../app/shop.js'
import { atRate, inParallel } from '../pause.js'
import type { Deployment } from './deployment.js'

const CUSTOMER_COUNT = 160
const LOGINS_AT_ONCE = 8
/** Of every twenty requests, six add to the cart, and one logs out, until half of the customers have. */
const CYCLE = 20
const WRITES_PER_CYCLE = 6

interface Customer extends Account {
  /** The items whose requests were acknowledged. */
  readonly cart: string[]
  state: 'idle' | 'busy' | 'loggedOut' | 'unknown'
}

export class Customers {
  readonly #requests: EndedRequest[] = []
  readonly #customers: Customer[] = []
  readonly #shop: Shop

  constructor(deployment: Deployment) {
    // Single answers do not count, because a database that is set back loses writes. The audit measures the damage.
    this.#shop = new Shop(() => deployment, { ended: (request) => this.#requests.push(request), violated() {} })
  }

  logIn(): Promise<void> {
    return inParallel(LOGINS_AT_ONCE, [...Array(CUSTOMER_COUNT).keys()], async (number) => {
      const account = await this.#shop.logIn(`customer ${number}`, 'eu', { hasTokens: false })
      if (!account) throw new Error(`a login was answered with ${this.#requests.at(-1)!.status}`)
      this.#customers.push({ ...account, cart: [], state: 'idle' })
    })
  }

  /** Sends requests until the signal, and returns them when all have ended. @param rate requests a second */
  async shop(rate: number, signal: AbortSignal): Promise<EndedRequest[]> {
    const first = this.#requests.length
    await atRate(rate, signal, (number) => this.#visit(number))
    return this.#requests.slice(first)
  }

  async #visit(number: number): Promise<void> {
    const idle = this.#customers.filter(({ state }) => state === 'idle')
    const customer = idle[number % idle.length]
    if (customer === undefined) return
    const isLogout = number % CYCLE === CYCLE - 1 && idle.length > CUSTOMER_COUNT / 2
    const item = !isLogout && (number * WRITES_PER_CYCLE) % CYCLE < WRITES_PER_CYCLE ? `item-${number}` : undefined
    customer.state = 'busy'
    const shown = await (isLogout
      ? this.#shop.logOut(customer, 'eu')
      : this.#shop.request(customer, 'eu', item ? { add: item } : {}))
    if (item && shown) customer.cart.push(item)
    customer.state = !isLogout ? 'idle' : shown ? 'loggedOut' : 'unknown'
  }

  /** Counts the acknowledged changes and logouts that the sessions no longer show, and the unreadable sessions. */
  async audit() {
    const totals = { lost: 0, undone: 0, unreadable: 0 }
    const check = async (customer: Customer) => {
      const shown = await this.#shop.request(customer, 'eu')
      if (!shown) return void totals.unreadable++
      const { user, cart } = shown
      if (customer.state === 'loggedOut') totals.undone += Number(user !== null)
      else totals.lost += Number(user === null) + customer.cart.filter((item) => !cart.includes(item)).length
    }
    await Promise.all(this.#customers.filter(({ state }) => state !== 'unknown').map(check))
    return totals
  }
}
