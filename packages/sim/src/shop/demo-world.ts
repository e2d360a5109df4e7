/**
 * The base of the demo page's simulations: three regions in virtual time, the links between them, and the playing of
 * clicks. Each topic of the page has a subclass, which adds its regions and their clicks.
 */
import { crc32 } from 'node:zlib'
import { Network, waysBetween } from '../machine/network.js'
import { Prng } from '../machine/prng.js'
import { MachineClock, WorldTime } from '../machine/time.js'
import { type Cargo, cargoOfFrame } from './cargo.js'
import {
  byName,
  type ClickScript,
  LATENCY_MS,
  LINKS,
  type LinkClick,
  type LinkName,
  MAX_CLICKS,
  QUIET_MS,
  REGIONS,
  type RegionName,
  regionsOf,
} from './clicks.js'
import { DemoMachine } from './demo-machine.js'

/** A change in transit on a link, for the page to animate. */
export interface Flight {
  readonly number: number
  readonly from: string
  readonly to: string
  readonly cargo: Cargo
  readonly sentAt: number
  readonly arrivesAt: number
}

/** Enough time for the first handshakes. */
const HANDSHAKE_MS = 2_000

/**
 * Time passes only in calls, one at a time, and in whole milliseconds. The seed and the script therefore determine
 * every byte, however the page divides the pauses into animation frames.
 */
export abstract class DemoWorld<OwnClick extends string = string> {
  readonly seed: number
  /** The clicks so far, for a replay. */
  readonly script: (OwnClick | LinkClick | number)[] = []
  readonly links = byName(LINKS, () => ({ isCut: false, latencyMs: LATENCY_MS.usual }))
  protected readonly time = new WorldTime()
  protected readonly random: Prng
  protected readonly network: Network
  protected readonly quietMs: number = QUIET_MS
  protected readonly machines: Record<RegionName, DemoMachine>
  readonly #clickedAt = new Map<string, number>()
  #flights: Flight[] = []
  #clickCount = 0
  /** The simulated time since the last click. */
  #pausedMs = 0
  #checksum = 0

  protected constructor(seed: number) {
    this.seed = seed
    this.random = new Prng(`shop ${seed}`)
    this.network = new Network(this.time, this.random.fork('network'), this.#onFrame.bind(this), true)
    this.machines = byName(REGIONS, (name) => this.#createMachine(name))
    for (const link of LINKS) this.setLatency(link, LATENCY_MS.usual)
  }

  get now(): number {
    return this.time.now
  }

  get flights(): readonly Flight[] {
    return this.#flights
  }

  /** True once simulated time has stopped, because nobody has clicked for `quietMs`. */
  get isQuiet(): boolean {
    return this.#pausedMs === this.quietMs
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
    return this.machines[region].isRunning
  }

  /** Returns the time since a button was last clicked, or infinity. */
  msSince(click: OwnClick | LinkClick): number {
    return this.now - (this.#clickedAt.get(click) ?? Number.NEGATIVE_INFINITY)
  }

  /** Returns false if the click's button is disabled. */
  allows(click: OwnClick | LinkClick): boolean {
    if (this.isFull) return false
    const [target, action] = click.split('.') as [string, string]
    if (!isLink(target)) return this.canPerform(target, action)
    const { isCut, latencyMs } = this.links[target]
    return action === 'cut' ? !isCut : action === 'heal' ? isCut : Number(action) !== latencyMs
  }

  /** Plays clicks and pauses. Skips clicks on disabled buttons. */
  async play(script: ClickScript<OwnClick | LinkClick>): Promise<void> {
    for (const step of script) {
      if (typeof step === 'number') await this.#pause(step)
      else if (this.allows(step)) await this.#click(step)
      this.#flights = this.#flights.filter(({ arrivesAt }) => arrivesAt > this.now)
    }
  }

  protected abstract canPerform(target: string, action: string): boolean

  /** Performs a click that is not on a link. */
  protected abstract perform(target: string, action: string): Promise<void>

  /** Called between any two simulated events, so that a world can record the exact time of a change. */
  protected observe(): void {}

  /** Returns the content of a frame, if the page should draw it. */
  protected cargoOf(frame: Uint8Array, _from: string, _to: string): Cargo | undefined {
    return cargoOfFrame(frame)
  }

  #createMachine(name: RegionName): DemoMachine {
    const { time, network } = this
    return new DemoMachine({ name, time, network, clock: new MachineClock(time, 0) }, this.random.fork(name))
  }

  /** Starts the regions, and lets them connect. */
  protected async start(startRegion: (name: RegionName) => Promise<void>): Promise<void> {
    await this.runUntilDone(Promise.all(REGIONS.map(startRegion)))
    await this.#advance(HANDSHAKE_MS)
  }

  #advance(ms: number): Promise<void> {
    return this.time.advance(ms, () => {
      this.observe()
      return false
    })
  }

  async #pause(wantedMs: number): Promise<void> {
    const ms = Math.min(wantedMs, this.quietMs - this.#pausedMs)
    this.#pausedMs += ms
    if (ms > 0) await this.#advance(ms)
  }

  async #click(click: OwnClick | LinkClick): Promise<void> {
    if (this.#pausedMs > 0) this.script.push(this.#pausedMs)
    this.script.push(click)
    this.#pausedMs = 0
    this.#clickCount++
    this.#clickedAt.set(click, this.now)
    const [target, action] = click.split('.') as [string, string]
    if (isLink(target)) this.#changeLink(target, action)
    await this.runUntilDone(isLink(target) ? Promise.resolve() : this.perform(target, action))
  }

  #changeLink(link: LinkName, action: string): void {
    const [a, b] = regionsOf(link)
    if (action === 'cut') {
      this.links[link].isCut = true
      this.network.cut(waysBetween([a], [b]), true)
      this.#flights = this.#flights.filter(({ from, to }) => linkBetween(from, to) !== link)
    } else if (action === 'heal') {
      this.links[link].isCut = false
      this.network.unblock(a, b)
      this.network.unblock(b, a)
    } else this.setLatency(link, Number(action))
  }

  protected setLatency(link: LinkName, latencyMs: number): void {
    const [a, b] = regionsOf(link)
    const wire = { latencyMs, jitterMs: 0, bytesPerMs: 100_000, loss: 0, duplication: 0 }
    this.links[link].latencyMs = latencyMs
    this.network.setWire(a, b, wire)
    this.network.setWire(b, a, wire)
  }

  /** Lets time pass until the work is done, and at least for a millisecond. */
  protected async runUntilDone(work: Promise<unknown>): Promise<void> {
    let isDone = false
    const markDone = () => {
      isDone = true
    }
    work.then(markDone, markDone)
    for (let ms = 0; !isDone; ms++) {
      if (ms === QUIET_MS) throw new Error(`a replica has not answered for ${QUIET_MS} ms`)
      await this.#advance(1)
    }
    await work
  }

  #onFrame(from: string, to: string, frame: Uint8Array): void {
    this.#checksum = crc32(frame, this.#checksum)
    const { isCut, latencyMs } = this.links[linkBetween(from, to)]
    const cargo = this.cargoOf(frame, from, to)
    if (cargo === undefined || isCut) return
    const number = this.network.totals.frames
    this.#flights.push({ number, from, to, cargo, sentAt: this.now, arrivesAt: this.now + latencyMs })
  }
}

const isLink = (target: string): target is LinkName => target.includes('-')

const linkBetween = (a: string, b: string): LinkName => LINKS.find((link) => link.includes(a) && link.includes(b))!
