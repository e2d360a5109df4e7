/**
 * The simulation behind the demo page: three shops on real replicas, in virtual time. Every click also goes to a
 * last-writer-wins store, so that the page can show which writes each store loses.
 */
import { crc32 } from 'node:zlib'
import { Network, waysBetween } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { MachineClock, WorldTime } from '../machine/time.js'
import { BlobStore } from './blob-store.js'
import { type Cargo, cargoOfFrame } from './cargo.js'
import {
  byName,
  type Click,
  type ClickScript,
  LATENCY_MS,
  LINKS,
  type LinkName,
  MAX_CLICKS,
  QUIET_MS,
  REGIONS,
  type RegionName,
  randomClick,
  regionsOf,
  type ShopAction,
} from './clicks.js'
import { Ledger, type ShopWrite } from './ledger.js'
import { Cookies, ShopRegion } from './shop-region.js'

/** A change in transit on a link, for the page to animate. */
export interface Flight {
  readonly number: number
  readonly from: string
  readonly to: string
  readonly cargo: Cargo
  readonly sentAt: number
  readonly arrivesAt: number
}

/** Keeps a session far below `limits.maxSessionBytes`. */
export const MAX_CART_LINES = 200
/** Enough time for the first handshakes. */
const HANDSHAKE_MS = 2_000
const MEAN_RANDOM_PAUSE_MS = 150

/**
 * Time passes only in calls, one at a time, and in whole milliseconds. The seed and the script therefore determine
 * every byte, however the page divides the pauses into animation frames.
 */
export class ShopWorld {
  readonly seed: number
  /** The ledger of Sojourn's kept and lost writes. */
  readonly sojourn = new Ledger()
  readonly writes: ShopWrite[] = []
  /** The clicks so far, for a replay. */
  readonly script: (Click | number)[] = []
  readonly links = byName(LINKS, () => ({ isCut: false, latencyMs: LATENCY_MS.usual }))
  readonly #time = new WorldTime()
  readonly #network: Network
  readonly #regions: Record<RegionName, ShopRegion>
  readonly #blob: BlobStore
  readonly #clickRandom: Prng
  #flights: Flight[] = []
  #clickCount = 0
  /** The simulated time since the last click. */
  #pausedMs = 0
  #checksum = 0

  private constructor(seed: number) {
    const time = this.#time
    const random = new Prng(`shop ${seed}`)
    const cookies = new Cookies()
    const network = new Network(time, random.fork('network'), (from, to, frame) => this.#onFrame(from, to, frame), true)
    this.seed = seed
    this.#network = network
    this.#clickRandom = random.fork('clicks')
    this.#blob = new BlobStore(time, network)
    this.#regions = byName(REGIONS, (name) => {
      const machine = { name, time, network, clock: new MachineClock(time, 0) }
      return new ShopRegion(machine, random.fork(name), this.sojourn, cookies)
    })
    for (const link of LINKS) this.#setLatency(link, LATENCY_MS.usual)
  }

  static async open(seed: number): Promise<ShopWorld> {
    const world = new ShopWorld(seed)
    await world.#runUntilDone(Promise.all(REGIONS.map((name) => world.#regions[name].start())))
    await world.#time.advance(HANDSHAKE_MS)
    return world
  }

  /** The ledger of the last-writer-wins store. */
  get blob(): Ledger {
    return this.#blob.ledger
  }

  get now(): number {
    return this.#time.now
  }

  get flights(): readonly Flight[] {
    return this.#flights
  }

  /** True once simulated time has stopped, because nobody has clicked for `QUIET_MS`. */
  get isQuiet(): boolean {
    return this.#pausedMs === QUIET_MS
  }

  /** True once the world accepts no more clicks. */
  get isFull(): boolean {
    return this.#clickCount === MAX_CLICKS
  }

  /** A checksum of all frames that the replicas have sent. */
  get fingerprint(): string {
    return this.#checksum.toString(16).padStart(8, '0')
  }

  isRunning(region: RegionName): boolean {
    return this.#regions[region].isRunning
  }

  /** Returns false if the click's button is disabled. */
  allows(click: Click): boolean {
    if (this.isFull) return false
    const [target, action] = click.split('.') as [RegionName | LinkName, string]
    if (isLink(target)) {
      const { isCut, latencyMs } = this.links[target]
      return action === 'cut' ? !isCut : action === 'heal' ? isCut : Number(action) !== latencyMs
    }
    if (!this.isRunning(target)) return action === 'start'
    const { cart } = this.sojourn.shownIn(target)
    if (action === 'start' || action === 'stop') return action === 'stop'
    if (cart === undefined) return action === 'login'
    return action === 'logout' || (action !== 'login' && cart.length < MAX_CART_LINES)
  }

  /** Plays clicks and pauses. Skips clicks on disabled buttons. */
  async play(script: ClickScript): Promise<void> {
    for (const step of script) {
      if (typeof step === 'number') await this.#pause(step)
      else if (this.allows(step)) await this.#click(step)
      this.#flights = this.#flights.filter(({ arrivesAt }) => arrivesAt > this.now)
    }
  }

  /** Clicks a random enabled button, and pauses. */
  async clickAtRandom(): Promise<void> {
    let click = randomClick(this.#clickRandom)
    while (!this.allows(click) && !this.isFull) click = randomClick(this.#clickRandom)
    await this.play([click, this.#clickRandom.int(0, 2 * MEAN_RANDOM_PAUSE_MS)])
  }

  async #pause(wantedMs: number): Promise<void> {
    const ms = Math.min(wantedMs, QUIET_MS - this.#pausedMs)
    this.#pausedMs += ms
    if (ms > 0) await this.#time.advance(ms)
  }

  async #click(click: Click): Promise<void> {
    if (this.#pausedMs > 0) this.script.push(this.#pausedMs)
    this.script.push(click)
    this.#pausedMs = 0
    this.#clickCount++
    const [target, action] = click.split('.') as [RegionName | LinkName, string]
    if (isLink(target)) this.#changeLink(target, action)
    await this.#runUntilDone(isLink(target) ? Promise.resolve() : this.#clickRegion(target, action))
  }

  async #clickRegion(region: RegionName, action: string): Promise<void> {
    if (action === 'stop' || action === 'start') {
      this.#blob[action](region)
      return this.#regions[region][action]()
    }
    const session = this.sojourn.shownIn(region).session + (action === 'login' ? 1 : 0)
    const write = { number: this.writes.length + 1, session, region, action: action as ShopAction, at: this.now }
    this.#blob.write(write)
    await this.#regions[region].write(write)
    this.writes.push(write)
  }

  #changeLink(link: LinkName, action: string): void {
    const [a, b] = regionsOf(link)
    if (action === 'cut') {
      this.links[link].isCut = true
      this.#network.cut(waysBetween([a], [b]), true)
      this.#flights = this.#flights.filter(({ from, to }) => linkBetween(from, to) !== link)
    } else if (action === 'heal') {
      this.links[link].isCut = false
      this.#network.unblock(a, b)
      this.#network.unblock(b, a)
    } else this.#setLatency(link, Number(action))
  }

  #setLatency(link: LinkName, latencyMs: number): void {
    const [a, b] = regionsOf(link)
    const wire = { latencyMs, jitterMs: 0, bytesPerMs: 100_000, loss: 0, duplication: 0 }
    this.links[link].latencyMs = latencyMs
    this.#network.setWire(a, b, wire)
    this.#network.setWire(b, a, wire)
  }

  /** Lets time pass until the work is done, and at least for a millisecond. */
  async #runUntilDone(work: Promise<unknown>): Promise<void> {
    let isDone = false
    const markDone = () => {
      isDone = true
    }
    work.then(markDone, markDone)
    for (let ms = 0; !isDone; ms++) {
      if (ms === QUIET_MS) throw new Error(`a replica has not answered for ${QUIET_MS} ms`)
      await this.#time.advance(1)
    }
    await work
  }

  #onFrame(from: string, to: string, frame: Uint8Array): void {
    this.#checksum = crc32(frame, this.#checksum)
    const { isCut, latencyMs } = this.links[linkBetween(from, to)]
    const cargo = cargoOfFrame(frame)
    if (cargo === undefined || isCut) return
    const number = this.#network.totals.frames
    this.#flights.push({ number, from, to, cargo, sentAt: this.now, arrivesAt: this.now + latencyMs })
  }
}

const isLink = (target: string): target is LinkName => target.includes('-')

const linkBetween = (a: string, b: string): LinkName => LINKS.find((link) => link.includes(a) && link.includes(b))!
