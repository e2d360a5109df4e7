/** Instances of an app behind a balancer, with users who arrive at random, whether or not earlier ones are answered. */
import { setTimeout as pause } from 'node:timers/promises'
import { Prng } from '../../packages/sim/dist/machine/prng.js'
import { logIn, startWorker, type Worker } from './app.js'
import type { AppStore } from './app-process.js'
import type { Browser } from './browser.js'
import { end } from './child.js'
import type { Run } from './plan.js'

/** Enough browsers that a request never waits for one. */
const BROWSERS = 400
const WRITE_SHARE = 0.2

export interface Arrivals {
  readonly perSecond: number
  /** Returns the time for which a handler blocks its thread. @param roll from 0 to 1 */
  readonly handlerMs?: (roll: number) => number
}

export interface Visit {
  readonly isWrite: boolean
  readonly ms: number
}

export class Fleet {
  /** The instances that get requests, oldest first. */
  readonly workers: Worker[] = []
  readonly #run: Run
  readonly #store: AppStore
  #freeBrowsers: Browser[] = []

  constructor(run: Run, store: AppStore) {
    this.#run = run
    this.#store = store
  }

  async #addWorker(): Promise<void> {
    const worker = await startWorker(this.#run, this.#store)
    await worker.child.call('healthy')
    this.workers.push(worker)
  }

  async growTo(size: number): Promise<void> {
    while (this.workers.length < size) await this.#addWorker()
    const ports = this.workers.map(({ port }) => port)
    if (this.#freeBrowsers.length === 0) this.#freeBrowsers = await logIn(this.#run, BROWSERS, ports)
  }

  /**
   * Sends requests to the instances in turn until `scene` resolves. A seed gives every fleet the same ones.
   * @throws if a request fails, or a session is stale
   */
  async visitDuring(scene: Promise<unknown>, { perSecond, handlerMs }: Arrivals, seed = 0): Promise<Visit[]> {
    const random = new Prng(`visits ${seed}`)
    const visits: Promise<Visit | Error>[] = []
    const meanGapMs = 1_000 / (perSecond * this.#run.plan.sceneLoad)
    const isOver = scene.then(() => true)
    let dueAt = performance.now()
    do {
      const { port } = this.workers[visits.length % this.workers.length]!
      visits.push(this.#visit(port, random.chance(WRITE_SHARE), handlerMs?.(random.fraction())).catch((error) => error))
      dueAt += random.exponential(meanGapMs)
    } while (!(await Promise.race([isOver, pause(Math.max(0, dueAt - performance.now()))])))
    const outcomes = await Promise.all(visits)
    const failure = outcomes.find((outcome) => outcome instanceof Error)
    if (failure) throw failure
    return outcomes as Visit[]
  }

  async #visit(port: number, isWrite: boolean, handlerMs = 0): Promise<Visit> {
    const browser = this.#freeBrowsers.shift()
    if (browser === undefined) throw new Error(`all ${BROWSERS} users wait for an answer`)
    const sentAt = performance.now()
    if (!(await browser[isWrite ? 'write' : 'read'](port, handlerMs))) throw new Error('a session was stale or lost')
    this.#freeBrowsers.push(browser)
    return { isWrite, ms: performance.now() - sentAt }
  }

  /** Replaces all instances as Kubernetes does by default: a quarter more, and then a quarter away. */
  async deploy(drainMs: number): Promise<void> {
    const size = this.workers.length
    const quarter = Math.ceil(size / 4)
    const stopping: Promise<void>[] = []
    while (stopping.length < size) {
      await Promise.all(Array.from({ length: quarter }, () => this.#addWorker()))
      for (const { child } of this.workers.splice(0, quarter))
        stopping.push(child.call('stop', drainMs).then(() => end(child.process)))
    }
    await Promise.all(stopping)
  }
}
