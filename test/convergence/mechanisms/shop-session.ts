/** A session of a scenario. It makes the writes, and knows the state of a region that has received all of them. */
import assert from 'node:assert/strict'
import type { Replica } from '@sojourn/replica'
import { ITEMS, type Item, type Step } from './scenarios.js'

type Shop = { cart: Item[]; theme: number; views: number }

export class ShopSession {
  readonly id: string
  readonly handle: string
  readonly #added: Item[] = []
  readonly #removed: Item[] = []
  #theme = 0
  #views = 0
  #isEnded = false

  static async create(region: Replica): Promise<ShopSession> {
    return new ShopSession(await region.create<Shop>({ cart: [], theme: 0, views: 0 }))
  }

  private constructor({ id, handle }: { id: string; handle: string }) {
    this.id = id
    this.handle = handle
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  /** Reads a region's own record. Unlike `get`, this never asks a peer. */
  async storedIn(region: Replica) {
    const { data, ...rest } = await region.inspect(this.handle, [''])
    return { ...rest, data: data?.[''] as Shop | undefined }
  }

  async write(region: Replica, { action, items }: Pick<Step, 'action' | 'items'>): Promise<void> {
    if (action === 'pick a theme') await region.update(this.id, { theme: ++this.#theme })
    if (action === 'touch') await region.touch(this.id)
    if (action === 'count a view') {
      await region.increment(this.id, '/views', 1)
      this.#views++
    }
    if (action === 'end') {
      await region.end(this.id)
      this.#isEnded = true
    }
    if (action === 'add items')
      await this.#editCart(region, (cart) => {
        cart.push(...items)
        this.#added.push(...items)
      })
    if (action === 'remove an item')
      await this.#editCart(region, (cart) => this.#removed.push(...cart.splice(cart.indexOf(items[0]!), 1)))
  }

  /** A write on current data stores exactly its data. */
  async #editCart(region: Replica, edit: (cart: Item[]) => void): Promise<void> {
    let meant: Item[] = []
    const { data } = await region.update<Shop>(this.id, ({ cart }) => {
      edit(cart)
      meant = [...cart]
    })
    assert.deepEqual(data.cart, meant)
  }

  /** Checks that a region has every write. @param merges true if the option `merge` names the cart */
  async checkIn(region: Replica, merges: boolean): Promise<void> {
    const { state, data } = await this.storedIn(region)
    assert.equal(state, this.#isEnded ? 'ended' : 'live')
    if (data) this.#checkData(data, merges)
  }

  /** Checks that a read shows every write, whether or not its region had them. */
  async checkRead(region: Replica, merges: boolean): Promise<void> {
    const session = await region.get<Shop>(this.id)
    assert.equal(session === undefined, this.#isEnded, `a read finds ${session ? 'an ended' : 'no'} session`)
    if (session) this.#checkData(session.data, merges)
  }

  #checkData({ cart, ...fields }: Shop, merges: boolean): void {
    assert.deepEqual(fields, { theme: this.#theme, views: this.#views })
    for (const item of ITEMS) {
      const countIn = (items: Item[]) => items.filter((other) => other === item).length
      const added = countIn(this.#added)
      const removed = countIn(this.#removed)
      // [LIST-1] Without `merge`, equal concurrent additions count once. Concurrent removals may mean the same item.
      const least = (merges ? added : Math.min(added, 1)) - removed
      const most = added - Math.min(removed, 1)
      assert(least <= countIn(cart) && countIn(cart) <= most, `[${cart}] must have ${item} ${least} to ${most} times`)
    }
  }
}
