/**
 * One region of the demo page's shop: a real replica on a simulated machine. It reads each session after every commit,
 * and reports the result to the ledger, which counts lost writes.
 */

import type { SessionApi } from '@sojourn/core'
import { isSojournError, sessionKey } from '@sojourn/core'
import type { Replica } from '@sojourn/replica'
import { isDelivery } from './clicks.js'
import type { DemoMachine } from './demo-machine.js'
import type { CartLine, Ledger, ShopWrite } from './ledger.js'

/** The session ids, which the shops share as a browser's cookie would. */
export class Cookies {
  readonly sessionsByKey = new Map<string, number>()

  /** Returns the id of the user's n-th session, and remembers its key at the first use. */
  idOf(session: number): string {
    const id = `visit number ${session} to the tea shop`
    if (session > this.sessionsByKey.size) this.sessionsByKey.set(sessionKey(id), session)
    return id
  }
}

export class ShopRegion {
  readonly #machine: DemoMachine
  readonly #ledger: Ledger
  readonly #cookies: Cookies
  /** The sessions that were ever committed here. A restart must not lose one. */
  readonly #committedSessions = new Set<number>()
  /**
   * The session of the write in progress. It is not read until the ledger has the acknowledgement, because the ledger
   * would otherwise count a logout as a loss.
   */
  #sessionBeingWritten: number | undefined

  constructor(machine: DemoMachine, ledger: Ledger, cookies: Cookies) {
    this.#machine = machine
    this.#ledger = ledger
    this.#cookies = cookies
  }

  async start(): Promise<void> {
    const replica = await this.#machine.start()
    replica.on('committed', (keys) => {
      for (const session of keys.map((key) => this.#cookies.sessionsByKey.get(key)!)) {
        // Not after the read, which may wait for the peers, and be killed meanwhile.
        this.#committedSessions.add(session)
        if (session !== this.#sessionBeingWritten) void this.#read(replica, session)
      }
    })
    for (const session of this.#committedSessions) await this.#read(replica, session)
  }

  stop(): void {
    this.#machine.stop()
  }

  async write(write: ShopWrite): Promise<void> {
    const { replica } = this.#machine
    const app = createShop(replica, this.#cookies.idOf(write.session))
    this.#sessionBeingWritten = write.session
    try {
      if (write.action === 'login') await app.logIn()
      else if (write.action === 'logout') await app.logOut()
      else if (isDelivery(write.action)) await app.chooseDelivery(`${write.action} #${write.number}`)
      else await app.add({ order: write.number, product: write.action })
      this.#ledger.recordAcknowledgement(write)
    } catch (error) {
      // A region that is catching up asks its peers first, and may learn of a logout that the shop missed.
      if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
    }
    this.#sessionBeingWritten = undefined
    await this.#read(replica, write.session)
  }

  async #read(replica: Replica, session: number): Promise<void> {
    const found = await createShop(replica, this.#cookies.idOf(session)).show()
    const cart = found && (found.data.cart ?? [])
    const deliveryNumber = Number(found?.data.delivery?.split('#')[1])
    this.#ledger.recordRead(this.#machine.name, session, cart, this.#machine.time.now, deliveryNumber)
  }
}

/** The calls that a shop of the demo makes on its region, for one session. */
const createShop = (sessions: SessionApi, id: string) => ({
  logIn: () => sessions.create({}, { id }),
  add: (line: CartLine) =>
    sessions.update(
      id,
      (data) => {
        data.cart ??= []
        data.cart.push(line)
      },
      { merge: ['/cart'] },
    ),
  /** The value ends with the number of its write, so that the ledger can tell the winner. */
  chooseDelivery: (delivery: string) => sessions.update(id, { delivery }),
  /** The page shows what each region holds, so the read asks no peer. */
  show: () => sessions.get<{ cart?: CartLine[]; delivery?: string }>(id, { read: 'local' }),
  /** The ledger must have the acknowledgement before another region shows the logout, so it waits for none. */
  logOut: () => sessions.end(id, { reason: 'logout', write: 'local' }),
})
