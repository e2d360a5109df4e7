/** Sends requests to a deployment at a fixed rate, however it answers, and remembers what it has acknowledged. */
import { pause } from '../pause.js'
import type { Request } from '../soak/instance.js'
import type { Deployment } from './deployment.js'

const CUSTOMER_COUNT = 160
const LOGINS_AT_ONCE = 8
/** Of every twenty requests, six add to the cart, and one logs out, until half of the customers have. */
const CYCLE = 20
const WRITES_PER_CYCLE = 6

interface Customer {
  readonly name: string
  cookie: string | undefined
  readonly cart: string[]
  state: 'idle' | 'busy' | 'loggedOut' | 'unknown'
}

export interface TimedRequest {
  readonly sentAt: number
  readonly endedAt: number
  /** 0 without a response. */
  readonly status: number
}

export class Customers {
  readonly requests: TimedRequest[] = []
  readonly #deployment: Deployment
  readonly #customers: Customer[] = Array.from({ length: CUSTOMER_COUNT }, (_, number) => ({
    name: `customer ${number}`,
    cookie: undefined,
    cart: [],
    state: 'idle',
  }))

  constructor(deployment: Deployment) {
    this.#deployment = deployment
  }

  async logIn(): Promise<void> {
    for (let first = 0; first < CUSTOMER_COUNT; first += LOGINS_AT_ONCE)
      await Promise.all(
        this.#customers.slice(first, first + LOGINS_AT_ONCE).map(async (customer) => {
          const response = await this.#deployment.send({
            method: 'POST',
            path: '/login',
            body: { user: customer.name },
          })
          if (response.cookie === undefined) throw new Error(`a login was answered with ${response.status}`)
          customer.cookie = response.cookie
        }),
      )
  }

  /** Resolves when the requests that were sent before the signal have ended. @param rate requests a second */
  async shop(rate: number, signal: AbortSignal): Promise<void> {
    const visits: Promise<void>[] = []
    for (const start = performance.now(); !signal.aborted; ) {
      visits.push(this.#visit(visits.length))
      await pause(Math.max(0, start + (1_000 * visits.length) / rate - performance.now()), signal)
    }
    await Promise.all(visits)
  }

  async #visit(number: number): Promise<void> {
    const idle = this.#customers.filter(({ state }) => state === 'idle')
    const customer = idle[number % idle.length]
    if (customer === undefined) return
    const isLogout = number % CYCLE === CYCLE - 1 && idle.length > CUSTOMER_COUNT / 2
    const item = !isLogout && (number * WRITES_PER_CYCLE) % CYCLE < WRITES_PER_CYCLE ? `item-${number}` : undefined
    const path = isLogout ? '/logout' : item ? `/cart/${item}` : '/'
    customer.state = 'busy'
    const sentAt = performance.now()
    const response = await this.#send(customer, { method: path === '/' ? 'GET' : 'POST', path })
    const status = response?.status ?? 0
    this.requests.push({ sentAt, endedAt: performance.now(), status })
    if (item && status === 200) customer.cart.push(item)
    customer.state = !isLogout ? 'idle' : status === 200 ? 'loggedOut' : 'unknown'
  }

  #send({ cookie }: Customer, request: Request) {
    return this.#deployment.send({ ...request, cookie }).catch(() => undefined)
  }

  /** Counts the acknowledged changes and logouts that the sessions no longer show, and the unreadable sessions. */
  async audit() {
    const totals = { lost: 0, undone: 0, unreadable: 0 }
    const check = async (customer: Customer) => {
      const response = await this.#send(customer, { method: 'GET', path: '/' })
      if (response?.status !== 200) return void totals.unreadable++
      const { user, cart } = JSON.parse(response.text) as { user: string | null; cart: string[] }
      if (customer.state === 'loggedOut') totals.undone += Number(user !== null)
      else totals.lost += Number(user === null) + customer.cart.filter((item) => !cart.includes(item)).length
    }
    await Promise.all(this.#customers.filter(({ state }) => state !== 'unknown').map(check))
    return totals
  }
}
