/**
 * The simulation behind the demo's topic "Merging": three shops on real replicas. Every click also goes to a
 * last-writer-wins store, so that the page can show which writes each store loses.
 */
import { BlobStore } from './blob-store.js'
import { byName, type Click, isDelivery, REGIONS, type RegionName, randomClick, type ShopAction } from './clicks.js'
import { DemoWorld } from './demo-world.js'
import { Ledger, type ShopWrite } from './ledger.js'
import { Cookies, ShopRegion } from './shop-region.js'

/** Keeps a session far below `limits.maxSessionBytes`. */
export const MAX_CART_LINES = 200
const MEAN_RANDOM_PAUSE_MS = 150

export class ShopWorld extends DemoWorld<Click> {
  /** The ledger of Sojourn's kept and lost writes. */
  readonly sojourn = new Ledger()
  readonly writes: ShopWrite[] = []
  readonly #clickRandom = this.random.fork('clicks')
  readonly #blob = new BlobStore(this.time, this.network)
  readonly #cookies = new Cookies()
  readonly #regions = byName(REGIONS, (name) => new ShopRegion(this.machines[name], this.sojourn, this.#cookies))
  #loginCount = 0

  static async open(seed: number): Promise<ShopWorld> {
    const world = new ShopWorld(seed)
    await world.start((name) => world.#regions[name].start())
    return world
  }

  /** The ledger of the last-writer-wins store. */
  get blob(): Ledger {
    return this.#blob.ledger
  }

  protected canPerform(region: RegionName, action: string): boolean {
    if (!this.isRunning(region)) return action === 'start'
    const { cart, delivery } = this.sojourn.shownIn(region)
    if (action === 'start' || action === 'stop') return action === 'stop'
    if (cart === undefined) return action === 'login'
    if (isDelivery(action)) return action !== delivery?.action
    return action === 'logout' || (action !== 'login' && cart.length < MAX_CART_LINES)
  }

  /** Clicks a random enabled button, and pauses. */
  async clickAtRandom(): Promise<void> {
    let click = randomClick(this.#clickRandom)
    while (!this.allows(click) && !this.isFull) click = randomClick(this.#clickRandom)
    await this.play([click, this.#clickRandom.int(0, 2 * MEAN_RANDOM_PAUSE_MS)])
  }

  protected async perform(region: RegionName, action: string): Promise<void> {
    if (action === 'stop' || action === 'start') {
      this.#blob[action](region)
      return this.#regions[region][action]()
    }
    // As in an app, each login gets a new id, even if its region knows nothing of the previous login.
    const session = action === 'login' ? ++this.#loginCount : this.sojourn.shownIn(region).session
    const write = { number: this.writes.length + 1, session, region, action: action as ShopAction, at: this.now }
    for (const ledger of [this.sojourn, this.blob]) ledger.recordClick(session)
    this.#blob.write(write)
    await this.#regions[region].write(write)
    this.writes.push(write)
  }
}
