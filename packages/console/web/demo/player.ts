/**
 * Drives the demo's simulated world from the browser's animation frames. It plays the guided tour, random clicks, or
 * the visitor's own clicks, and redraws the page after each step.
 */
import { type Click, REPAIRS, ShopWorld } from '@sojourn/sim/shop'
import { TOUR } from './tour.js'

/** Time runs this many times slower while a change is in flight, so that the eye can follow it. */
export const SLOW_MOTION = 18
export const RANDOM_CLICKS = 100
/** How long the tour pauses after a step, so that its result can be read. */
const READING_MS = 4_000
/** The most simulated time per frame. A slow frame slows the world down, rather than skipping a message's flight. */
const MAX_FRAME_MS = 50

export type Mode =
  | { readonly name: 'tour'; readonly step: number; readonly isDone: boolean }
  | { readonly name: 'random' | 'free' }
  | { readonly name: 'failed'; readonly reason: string }

/** A program yields clicks, and pauses in milliseconds. The player drops it when the visitor takes over. */
type Program = Iterator<Click | number | 'random'>

export class Player {
  world: ShopWorld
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

  constructor(world: ShopWorld, draw: () => void) {
    this.world = world
    this.#draw = draw
  }

  get now(): number {
    return this.world.now + this.#fractionMs
  }

  /** Stops the tour or the random clicks, and plays the given clicks, if there are any. */
  click(...clicks: readonly Click[]): void {
    this.#enqueue(() => {
      this.#run({ name: 'free' })
      return this.world.play(clicks)
    })
  }

  playTour(step: number): void {
    this.#enqueue(async () => {
      const world = await ShopWorld.open(this.world.seed)
      await world.play(TOUR.slice(0, step).flatMap(({ script }) => [...script, READING_MS]))
      this.world = world
      this.#run({ name: 'tour', step, isDone: false }, this.#tour(step))
    })
  }

  playRandom(): void {
    this.#enqueue(async () => this.#run({ name: 'random' }, this.#random()))
  }

  startOver(): void {
    this.#enqueue(async () => {
      this.world = await ShopWorld.open(this.world.seed)
      this.#run({ name: 'free' })
    })
  }

  *#tour(first: number): Program {
    for (let step = first; step < TOUR.length; step++) {
      this.mode = { name: 'tour', step, isDone: false }
      yield* TOUR[step]!.script
      this.mode = { name: 'tour', step, isDone: true }
      yield READING_MS
    }
  }

  *#random(): Program {
    for (let click = 0; click < RANDOM_CLICKS; click++) yield 'random'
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
      else if (next.value === 'random') return world.clickAtRandom()
      else if (typeof next.value === 'number') this.#pauseMs = next.value
      else await world.play([next.value])
    }
    this.#fractionMs += Math.min(elapsedMs / (world.flights.length > 0 ? SLOW_MOTION : 1), MAX_FRAME_MS)
    const ms = Math.min(Math.floor(this.#fractionMs), this.#pauseMs || MAX_FRAME_MS)
    this.#fractionMs %= 1
    this.#pauseMs = Math.max(0, this.#pauseMs - ms)
    await world.play([ms])
  }
}
