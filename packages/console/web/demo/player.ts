/**
 * Drives the demo's simulated world from the browser's animation frames. It plays the guided tour, random clicks, or
 * the visitor's own clicks, and redraws the page after each step.
 */
import { type DemoWorld, REPAIRS, type ShopWorld } from '@sojourn/sim/shop'
import { type ClickOf, READING_MS, type Topic } from './topic.js'

/** Time runs this many times slower while a change is in flight, so that the eye can follow it. */
export const SLOW_MOTION = 18
export const RANDOM_CLICKS = 100
/** The most simulated time per frame, at normal speed. A slow frame slows the world down, rather than skipping a message's flight. */
const MAX_FRAME_MS = 50

export type Mode =
  | { readonly name: 'tour'; readonly step: number; readonly isDone: boolean }
  | { readonly name: 'random' | 'free' }
  | { readonly name: 'failed'; readonly reason: string }

/** A program yields clicks, pauses in milliseconds, and other work. The player drops it when the visitor takes over. */
type Program = Iterator<string | number | (() => Promise<void>)>

export class Player<W extends DemoWorld = ShopWorld> {
  readonly topic: Topic<W>
  world: W
  mode: Mode = { name: 'free' }
  readonly #draw: () => void
  /** Serializes frames and clicks, because the world runs only one call at a time. */
  #queue = Promise.resolve()
  #program: Program | undefined
  #pauseMs = 0
  /** The fraction of a millisecond that has elapsed but was not simulated yet. */
  #fractionMs = 0
  /** Undefined while no frame is requested. An idle world requests none, so it uses no CPU. */
  #lastFrameAt: number | undefined

  constructor(topic: Topic<W>, world: W, draw: () => void) {
    this.topic = topic
    this.world = world
    this.#draw = draw
  }

  get now(): number {
    return this.world.now + this.#fractionMs
  }

  /** Stops the tour or the random clicks, and plays the given clicks and pauses at once, if there are any. */
  click(...clicks: readonly (ClickOf<W> | number)[]): void {
    this.#enqueue(() => {
      this.#run({ name: 'free' })
      return this.world.play(clicks)
    })
  }

  playTour(step: number): void {
    this.#enqueue(async () => {
      const world = await this.topic.open(this.world.seed)
      await world.play(this.topic.tour.slice(0, step).flatMap(({ script }) => [...script, READING_MS]))
      this.world = world
      this.#run({ name: 'tour', step, isDone: false }, this.#tour(step))
    })
  }

  playRandom(this: Player): void {
    this.#enqueue(async () => this.#run({ name: 'random' }, this.#random(this.world)))
  }

  startOver(): void {
    this.#enqueue(async () => {
      this.world = await this.topic.open(this.world.seed)
      this.#run({ name: 'free' })
    })
  }

  *#tour(first: number): Program {
    for (let step = first; step < this.topic.tour.length; step++) {
      this.mode = { name: 'tour', step, isDone: false }
      yield* this.topic.tour[step]!.script
      this.mode = { name: 'tour', step, isDone: true }
      yield READING_MS
    }
  }

  *#random(world: ShopWorld): Program {
    for (let click = 0; click < RANDOM_CLICKS; click++) yield () => world.clickAtRandom()
    yield* REPAIRS
    this.mode = { name: 'free' }
  }

  #run(mode: Mode, program?: Program): void {
    this.mode = mode
    this.#program = program
    this.#pauseMs = 0
  }

  #enqueue(work: () => Promise<void>): void {
    this.#queue = this.#queue
      .then(work)
      .then(() => this.#requestFrame())
      .catch((error: unknown) => {
        this.#run({ name: 'failed', reason: String(error) })
        reportError(error)
      })
      .then(this.#draw)
      // A rejected queue would skip all later work.
      .catch(reportError)
  }

  #requestFrame(): void {
    if (this.#lastFrameAt !== undefined || (this.world.isQuiet && this.#program === undefined)) return
    this.#lastFrameAt = Number(document.timeline.currentTime)
    requestAnimationFrame((at) =>
      this.#enqueue(() => {
        const elapsedMs = Math.max(0, at - this.#lastFrameAt!)
        this.#lastFrameAt = undefined
        return this.#frame(elapsedMs)
      }),
    )
  }

  async #frame(elapsedMs: number): Promise<void> {
    const { world } = this
    while (this.#program !== undefined && this.#pauseMs === 0) {
      const next = this.#program.next()
      if (next.done) this.#program = undefined
      else if (typeof next.value === 'function') return next.value()
      else if (typeof next.value === 'number') this.#pauseMs = next.value
      else await world.play([next.value])
    }
    const speed = (this.mode.name === 'tour' && !this.mode.isDone && this.topic.tour[this.mode.step]!.speed) || 1
    this.#fractionMs += speed * Math.min(elapsedMs / (world.flights.length > 0 ? SLOW_MOTION : 1), MAX_FRAME_MS)
    const ms = Math.min(Math.floor(this.#fractionMs), this.#pauseMs || MAX_FRAME_MS)
    this.#fractionMs %= 1
    this.#pauseMs = Math.max(0, this.#pauseMs - ms)
    await world.play([ms])
  }
}
