/**
 * Impatient users, and their ledger. Each picks an address, cancels that request when it takes too long, and picks
 * another one at the same instance. The cancelled request still runs, but must not overwrite the later one [HEALTH-8].
 */

import type { Instance } from '../app/instance.js'
import { atRate } from '../pause.js'
import type { Deployment } from './deployment.js'

const USER_COUNT = 30
const USERS_PER_SECOND = 1
const CANCEL_AFTER_MS = 500

export class CancelledClicks {
  readonly #app: Deployment
  /** The cookies of the users who have yet to click. */
  readonly #waiting: string[] = []
  /** The cookies of the users whose first click was cancelled, and whose second was acknowledged. */
  readonly #ledger: string[] = []

  constructor(app: Deployment) {
    this.#app = app
  }

  async logIn(): Promise<void> {
    for (let number = 0; number < USER_COUNT; number++) {
      const { status, cookie } = await this.#app.send({ method: 'POST', path: '/login', body: { user: `${number}` } })
      if (!cookie) throw new Error(`a login was answered with ${status}`)
      this.#waiting.push(cookie)
    }
  }

  /** Lets one user after another click until the signal. Resolves when all their requests have ended. */
  async play(signal: AbortSignal): Promise<void> {
    const { backends } = this.#app
    await atRate(USERS_PER_SECOND, signal, (number) => this.#clickTwice(backends[number % backends.length]!.instance))
  }

  async #clickTwice(instance: Instance): Promise<void> {
    const cookie = this.#waiting.pop()
    if (cookie === undefined) return
    const first = await instance.click('/address/first', cookie, CANCEL_AFTER_MS)
    const second = await instance.click('/address/second', cookie)
    if (first === undefined && second === 200) this.#ledger.push(cookie)
  }

  /** Counts the cancelled clicks of the ledger that have run, and those of them that have overwritten the later one. */
  async audit(): Promise<{ judged: number; overwritten: number }> {
    const totals = { judged: 0, overwritten: 0 }
    for (const cookie of this.#ledger) {
      const { status, text } = await this.#app.send({ method: 'GET', path: '/address', cookie })
      if (status !== 200) throw new Error(`the audit of an address was answered with ${status}`)
      const { address, hasFirstRun } = JSON.parse(text)
      if (hasFirstRun) totals.judged++
      if (address !== 'second') totals.overwritten++
    }
    return totals
  }
}
