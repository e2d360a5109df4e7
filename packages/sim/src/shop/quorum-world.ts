/**
 * The simulation behind the demo's topic "Quorums": one cart, to which each region adds items at a chosen level. The
 * answers and confirmations are those of the real replicas.
 */
import { isSojournError, sessionKey } from '@sojourn/core'
import type { QuorumTally } from '@sojourn/core/internal'
import { decodeMessage } from '@sojourn/wire'
import type { Cargo } from './cargo.js'
import { byName, LINKS, type Product, REGIONS, type RegionName } from './clicks.js'
import { DemoWorld } from './demo-world.js'
import type { CartLine } from './ledger.js'
import { MAX_CART_LINES } from './shop-world.js'

export const WRITE_LEVELS = ['local', 'majority', 'all'] as const
export type WriteLevel = (typeof WRITE_LEVELS)[number]

export interface QuorumOrder {
  /** Counts from 1. It is also the `order` of the cart line. */
  readonly number: number
  readonly region: RegionName
  readonly product: Product
  readonly level: WriteLevel
  readonly at: number
  /** The regions that confirmed the write before its answer, and how long each took. */
  readonly confirmedAfterMs: { [region: string]: number }
  /** Undefined while the call waits. */
  answer?: { readonly isMet: boolean; readonly afterMs: number }
}

/** The replica's side of an order: its number in the feed, and its entry among the writes that wait for a quorum. */
interface OpenCall {
  sequence?: number
  awaited?: { readonly tally: QuorumTally } | undefined
}

const SESSION_ID = 'a visit to the tea shop, with quorums'
/** The links differ, so that `majority` is faster than `all` from every region. */
const LATENCIES_MS = { 'eu-us': 40, 'eu-ap': 120, 'us-ap': 100 }

export class QuorumWorld extends DemoWorld<`${RegionName}.${Product}` | `level.${WriteLevel}`> {
  /** The level of the next write. */
  level: WriteLevel = 'local'
  readonly orders: QuorumOrder[] = []
  /** The cart in each region's store. */
  readonly carts = byName(REGIONS, (): readonly CartLine[] => [])
  readonly #calls = new Map<QuorumOrder, OpenCall>()

  static async open(seed: number): Promise<QuorumWorld> {
    const world = new QuorumWorld(seed)
    for (const link of LINKS) world.setLatency(link, LATENCIES_MS[link])
    await world.start((name) => world.#startRegion(name))
    await world.runUntilDone(world.machines.eu.replica.create({}, { id: SESSION_ID, write: 'all' }))
    // This drops the flights of the set-up, which the page should not draw.
    await world.play([0])
    return world
  }

  /** Returns the regions that have stored an order, whether or not they have confirmed it. */
  holdersOf({ number }: QuorumOrder): RegionName[] {
    return REGIONS.filter((region) => this.carts[region].some(({ order }) => order === number))
  }

  protected canPerform(target: string): boolean {
    return target === 'level' || this.orders.length < MAX_CART_LINES
  }

  protected async perform(target: RegionName | 'level', action: string): Promise<void> {
    if (target === 'level') this.level = action as WriteLevel
    // The click does not wait for the answer, so that the visitor can cut or heal a link meanwhile.
    else void this.#order(target, action as Product)
  }

  protected override observe(): void {
    for (const [order, call] of this.#calls) {
      const { writes } = this.machines[order.region].replica.runtime
      call.awaited ??= REGIONS.flatMap((peer) => [...writes.awaiting(peer)]).find(
        ({ sequence }) => sequence === call.sequence,
      )
      for (const region of call.awaited?.tally.answered ?? []) order.confirmedAfterMs[region] ??= this.now - order.at
    }
  }

  /** Also draws the acknowledgements for which a write waits. */
  protected override cargoOf(frame: Uint8Array, from: RegionName, to: RegionName): Cargo | undefined {
    const isAwaited = [...this.#calls.keys()].some(
      (order) => order.region === to && !(from in order.confirmedAfterMs) && this.holdersOf(order).includes(from),
    )
    return isAwaited && decodeMessage(frame, frame.length).type === 'acks'
      ? 'confirmation'
      : super.cargoOf(frame, from, to)
  }

  async #startRegion(name: RegionName): Promise<void> {
    const replica = await this.machines[name].start()
    const { store } = replica.runtime
    // Reads the store, because `get` may ask the peers, and so spread a write by itself.
    replica.on('committed', async () => {
      const reading = await store.readCommitted(sessionKey(SESSION_ID), 'scan')
      if (reading.state === 'held') this.carts[name] = (store.viewOf(reading)!.data.cart ?? []) as unknown as CartLine[]
    })
  }

  async #order(region: RegionName, product: Product): Promise<void> {
    const { replica } = this.machines[region]
    const { level, now } = this
    const order: QuorumOrder = { number: this.orders.length + 1, region, product, level, at: now, confirmedAfterMs: {} }
    const call: OpenCall = {}
    const addLine = (data: { cart?: CartLine[] }) => {
      data.cart ??= []
      data.cart.push({ order: order.number, product })
      call.sequence = replica.runtime.store.head + 1
    }
    this.orders.push(order)
    this.#calls.set(order, call)
    let isMet = true
    try {
      await replica.update(SESSION_ID, addLine, { merge: ['/cart'], write: level })
    } catch (error) {
      if (!isSojournError(error, 'QUORUM_UNMET')) throw error
      isMet = false
    }
    this.observe()
    this.#calls.delete(order)
    order.answer = { isMet, afterMs: this.now - now }
    // A local write has no tally.
    order.confirmedAfterMs[region] ??= order.answer.afterMs
  }
}
