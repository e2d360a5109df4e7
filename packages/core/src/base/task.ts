/**
 * Asynchronous work: promises, and the tasks that wait for them in the background.
 *
 * A `Task` owns the timers, sleeps and running steps of one component, so that a single `close` stops them all. All
 * timing goes through the clock port.
 */
import { SojournError } from './errors/errors.js'
import type { Clock, Timer } from './ports/ports.js'

// Works with promises of any library. zone.js and Bluebird replace the global `Promise`, before or after Sojourn has
// loaded, while async functions keep returning native promises. So no class tells a promise from a value, and the
// newer static methods of `Promise` may differ from the standard. The linter holds us to these functions.
//
// Give `Promise.all` and `Promise.race` only arrays: zone.js takes a Set or an iterator for empty.

/** A value, or a promise of it. */
export type MaybePromise<T> = T | Promise<T>

/**
 * True for a promise of any realm or library. Do not call `then` on an app's value only because it has one: the query
 * builders of Knex and Mongoose would run their query again.
 */
export const isThenable = (value: unknown): value is Promise<unknown> =>
  typeof (value as PromiseLike<unknown> | null | undefined)?.then === 'function'

/** The standard's `Promise.allSettled`. Bluebird's results have neither `status` nor `value`. */
export const allSettled = <T>(promises: readonly T[]): Promise<PromiseSettledResult<Awaited<T>>[]> =>
  Promise.all(promises.map((promise) => Promise.resolve(promise).then(fulfilled, rejected)))

/**
 * Returns a rejected native promise. zone.js reports its own `Promise.reject` as unhandled before an `await` can take it,
 * and calls the app's listeners for `unhandledRejection`.
 */
export const rejection = async (error: unknown): Promise<never> => {
  throw error
}

/** Like `then`, but calls `next` synchronously if the value is not a promise. */
export const andThen = <T, U>(value: MaybePromise<T>, next: (value: T) => MaybePromise<U>): MaybePromise<U> =>
  isThenable(value) ? value.then(next) : next(value)

/** Calls a function and returns a promise. An async function would do the same, but allocates three more promises. */
export const callAsPromise = <T>(call: () => MaybePromise<T>): Promise<T> => {
  try {
    return Promise.resolve(call())
  } catch (error) {
    return rejection(error)
  }
}

/** Calls a function, and turns an exception into a rejected promise. */
export const rejectOnThrow = <T>(call: () => MaybePromise<T>): MaybePromise<T> => {
  try {
    return call()
  } catch (error) {
    return rejection(error)
  }
}

const fulfilled = <T>(value: T): PromiseFulfilledResult<T> => ({ status: 'fulfilled', value })

const rejected = (reason: unknown): PromiseRejectedResult => ({ status: 'rejected', reason })

export interface Deferred<T = void> {
  readonly promise: Promise<T>
  readonly resolve: (value: T) => void
  readonly reject: (error: unknown) => void
}

/** Like `Promise.withResolvers`, which is missing if an app has replaced `Promise`, as with Bluebird. */
export const deferred = <T = void>(): Deferred<T> => {
  let resolve!: (value: T) => void
  let reject!: (error: unknown) => void
  const promise = new Promise<T>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  return { promise, resolve, reject }
}

/** Resolves after `ms`. @param keepsAlive true to keep the process alive meanwhile */
export const sleep = (clock: Pick<Clock, 'after'>, ms: number, keepsAlive = false): Promise<undefined> =>
  new Promise((resolve) => {
    const timer = clock.after(ms, () => resolve(undefined))
    if (keepsAlive) timer.hold()
  })

/** A sleep that can be cut short: `over` resolves when the timer fires or `end` is called. */
export interface Pause {
  readonly over: Promise<void>
  readonly end: () => void
  readonly timer: Timer
}

export const pause = (clock: Pick<Clock, 'after'>, ms: number): Pause => {
  const { promise, resolve } = deferred()
  const timer = clock.after(ms, resolve)
  const end = () => {
    timer.cancel()
    resolve()
  }
  return { over: promise, end, timer }
}

/** The delay after consecutive failures: `minMs` after the first, doubling with each further one up to `maxMs`. */
export const backoffMs = (failures: number, minMs: number, maxMs: number): number =>
  Math.min(maxMs, minMs * 2 ** (failures - 1))

/** Yields to the event loop, so that a long loop does not block other work. */
export const yieldToLoop = (clock: Pick<Clock, 'soon'>): Promise<void> => new Promise((resolve) => clock.soon(resolve))

/** Runs asynchronous steps one at a time, in the order of the calls. A step that fails does not stop the next one. */
export class SerialQueue {
  #last: Promise<unknown> = Promise.resolve()

  run<T>(step: () => Promise<T>): Promise<T> {
    const result = this.#last.then(step)
    this.#last = result.catch(() => {})
    return result
  }

  /** Resolves when all steps so far have ended. */
  idle(): Promise<unknown> {
    return this.#last
  }
}

/** Counts running steps, so that their owner can wait for the last one. */
export class WorkCounter {
  #runningCount = 0
  #idle: Deferred | undefined

  get isBusy(): boolean {
    return this.#runningCount > 0
  }

  enter(): void {
    this.#runningCount++
  }

  leave(): void {
    if (--this.#runningCount > 0) return
    this.#idle?.resolve()
    this.#idle = undefined
  }

  track<T>(step: Promise<T>): Promise<T> {
    this.enter()
    return step.finally(() => this.leave())
  }

  /** Returns a promise that resolves when no step is running, or undefined if none is running now. */
  idle(): Promise<void> | undefined {
    if (this.#runningCount === 0) return undefined
    this.#idle ??= deferred()
    return this.#idle.promise
  }
}

/**
 * Background work with at most one scheduled step. After {@link close}, no timer fires, every sleep ends, and the
 * signal is aborted.
 * @example
 * const task = new Task(clock)
 * task.every(1_000, () => sweep())
 * await task.close()
 */
export class Task extends WorkCounter {
  readonly #clock: Pick<Clock, 'after'>
  #timer: Timer | undefined
  readonly #sleeps = new Set<Pause>()
  /** Created on first use, because most tasks need none. */
  #abortController: AbortController | undefined
  #isClosed = false

  constructor(clock: Pick<Clock, 'after'>) {
    super()
    this.#clock = clock
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** For long steps: after {@link close}, its `throwIfAborted` throws `REPLICA_CLOSED`. */
  get signal(): AbortSignal {
    this.#abortController ??= new AbortController()
    if (this.#isClosed) this.#abortController.abort(closedError())
    return this.#abortController.signal
  }

  /** Resolves after `ms`, or at {@link wake} or {@link close}. `keepsAlive` keeps the process alive meanwhile. */
  async sleep(ms: number, keepsAlive = false): Promise<void> {
    if (this.#isClosed) return
    const current = pause(this.#clock, ms)
    if (keepsAlive) current.timer.hold()
    this.#sleeps.add(current)
    await current.over
    this.#sleeps.delete(current)
  }

  wake(): void {
    for (const { end } of this.#sleeps) end()
  }

  /** The timer of the next step; undefined if none is scheduled. */
  get timer(): Timer | undefined {
    return this.#timer
  }

  /** Schedules the next step, replacing any that was scheduled before. */
  after(delayMs: number, step: () => unknown): void {
    this.cancel()
    if (this.#isClosed) return
    this.#timer = this.#clock.after(delayMs, () => {
      this.#timer = undefined
      step()
    })
  }

  /** Repeats a step, with a pause before each. */
  every(pauseMs: number, step: () => void): void {
    this.after(pauseMs, () => {
      this.every(pauseMs, step)
      step()
    })
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Cancels the scheduled step and refuses later ones. Returns a promise for the running steps, if there are any. */
  close(): Promise<void> | undefined {
    this.#isClosed = true
    this.cancel()
    this.wake()
    this.#abortController?.abort(closedError())
    return this.idle()
  }
}

const closedError = () => new SojournError('REPLICA_CLOSED', 'the replica was closed')
