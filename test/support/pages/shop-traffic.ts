/** The users of the production guide's shop, and the ledger of their writes. */
import { expect } from 'vitest'
import { pause } from '../../nemesis/src/pause.js'
import { until } from '../until.js'
import { type Machine, REGIONS } from './regional-shop.js'
import type { ShopInstance, Shown } from './shop-instance.js'

/** The pause between two requests of a user, which limits the load. */
const PACE_MS = 250
const ITEMS = Array.from({ length: 3 }, (_, index) => `item-${index}`)
const READS_AT_ONCE = 32

/** The load balancer of a region. */
type Balancer = Pick<Machine, 'region' | 'balance'>

export interface Visit {
  readonly user: string
  readonly writes: Write<Balancer>[]
  cookie: string
}

/** A request that changes a session. Its `item` is in the cart afterwards, unless it is a login or a logout. */
export interface Write<M extends Balancer = Machine> {
  readonly visit: Visit
  readonly item: string
  readonly machine: M
  readonly instance: ShopInstance | undefined
}

export interface Failure<M extends Balancer = Machine> extends Write<M> {
  readonly text: string
}

/** Users who log in, fill a cart, and log out at every other visit. The global load balancer is `routes`. */
export class Traffic<M extends Balancer = Machine> {
  readonly routes = new Map<string, M>()
  /** The ledger: the confirmed writes, in the order of their responses. */
  readonly confirmed: Write<M>[] = []
  readonly failures: Failure<M>[] = []
  readonly visitsUnderWay = new Set<Visit>()
  readonly #stops: (() => Promise<void>)[] = []
  #visitCount = 0

  start(): void {
    for (const home of REGIONS) this.addUser(() => this.routes.get(home) ?? [...this.routes.values()][0]!, ITEMS)
  }

  /** Starts a user who visits again and again. Returns a function that stops the user after the current request. */
  addUser(route: () => M, items: readonly string[]): () => Promise<void> {
    let isStopping = false
    const shop = async () => {
      for (let count = 0; !isStopping; count++) {
        const visit = { user: `user-${this.#visitCount++}`, writes: [], cookie: '' }
        this.visitsUnderWay.add(visit)
        for (const item of ['login', ...items, ...(count % 2 ? [] : ['logout'])]) {
          const isConfirmed = await this.#write(visit, item, route())
          await pause(PACE_MS)
          if (!isConfirmed || isStopping) break
        }
        this.visitsUnderWay.delete(visit)
      }
    }
    const shopping = shop()
    const stop = () => {
      isStopping = true
      return shopping
    }
    this.#stops.push(stop)
    return stop
  }

  async stop(): Promise<void> {
    await Promise.all(this.#stops.map((stop) => stop()))
  }

  /** Waits until each of the machines has confirmed further writes, with a logout among them. */
  async flows(machines: readonly M[] = [...this.routes.values()]): Promise<void> {
    const { length } = this.confirmed
    const hasLogout = (region: M) =>
      this.confirmed.slice(length).some(({ machine, item }) => machine === region && item === 'logout')
    await until(
      () => machines.every(hasLogout),
      () => `a logout in each region; failures: ${this.failures.slice(-5).map(({ text }) => text)}`,
    )
  }

  async #write(visit: Visit, item: string, machine: M): Promise<boolean> {
    const write = { visit, item, machine, instance: machine.balance() }
    visit.writes.push(write)
    try {
      if (write.instance === undefined) throw new Error('no instance is healthy')
      const shown = await write.instance.send(item.startsWith('log') ? `/${item}` : `/cart/${item}`, visit)
      if (item !== 'logout') {
        const cart = visit.writes.slice(1).map(({ item }) => item)
        // The user is logged in, and reads their own writes.
        expect(shown).toMatchObject({ user: visit.user, cart })
        visit.cookie = shown.cookie
      }
      this.confirmed.push(write)
      return true
    } catch (error) {
      this.failures.push({ ...write, text: `${item} at ${write.instance?.name ?? machine.region}: ${error}` })
      return false
    }
  }
}

/**
 * Reads a visit's session, and repeats a read that fails. If a cookie names a write that a region lacks, `follow` asks
 * the peers, and answers 503 if a busy machine makes them late. That says nothing about the ledger.
 */
const readAt = (instance: ShopInstance, visit: Visit): Promise<Shown> => {
  let lastError: unknown
  const read = () =>
    instance.send('/', visit).catch((error) => {
      lastError = error
      return undefined
    })
  return until(read, () => `${instance.name} to read the session of ${visit.user}: ${lastError}\n${instance.printed}`)
}

/** Returns the writes of a visit that the instance does not show. */
const missingOf = async (instance: ShopInstance, visit: Visit): Promise<Write<Balancer>[]> => {
  const { user, cart } = await readAt(instance, visit)
  const mayHaveEnded = visit.writes.some(({ item }) => item === 'logout')
  const holds = ({ item }: Write<Balancer>) => {
    if (item === 'logout') return user === null
    return user === null ? mayHaveEnded : user === visit.user && (item === 'login' || cart.includes(item))
  }
  return visit.writes.filter((write) => !holds(write))
}

/** Returns those of the writes that the instance does not show. */
export const missingAt = async <W extends Write<Balancer>>(
  instance: ShopInstance,
  writes: readonly W[],
): Promise<W[]> => {
  const visits = [...new Set(writes.map(({ visit }) => visit))]
  const missing: Write<Balancer>[] = []
  while (visits.length > 0) {
    const batch = visits.splice(0, READS_AT_ONCE).map((visit) => missingOf(instance, visit))
    missing.push(...(await Promise.all(batch)).flat())
  }
  const asked = new Set<Write<Balancer>>(writes)
  return missing.filter((write): write is W => asked.has(write))
}
