/** Answers the store's calls by callback or promise, within a timeout. */
import { types } from 'node:util'
import { attempt, type Clock, type MaybePromise, SojournError, type Timer } from '@sojourn/core/internal'

export type StoreCallback<T> = (error: unknown, value?: T) => void

/** Set when a call makes progress, cleared at each check. */
interface Progress {
  isMade: boolean
}

export interface CallbackOptions {
  /**
   * Calls the callback in the next turn even if the answer is already there. Requests that arrived in one turn are then
   * read together and answered together, which costs less than one after the other.
   */
  readonly isNextTick?: boolean
  /** False for work that has its own time limits. */
  readonly isTimed?: boolean
  /** Called if the callback has to wait for the answer. */
  readonly waits?: () => void
  /** Called in its own turn with the error of a failed call. */
  readonly failed?: ((error: unknown) => void) | undefined
}

export class Answers {
  readonly #clock: Clock
  readonly #timeoutMs: () => number

  /** @param timeoutMs after this time without progress, a call fails with TIMEOUT */
  constructor(clock: Clock, timeoutMs: () => number) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /**
   * Answers with the result of `work`, in the same turn if it is already there, so that express-session sends its
   * response in one piece.
   * @param work receives a function that restarts the timeout; call it on progress
   */
  answer<T>(
    callback: StoreCallback<T> | undefined,
    work: (progressed: () => void) => MaybePromise<T>,
    { isNextTick: isNextTurn = false, isTimed = true, waits, failed }: CallbackOptions = {},
  ): Promise<T> {
    const progress: Progress = { isMade: false }
    const progressed = () => {
      progress.isMade = true
    }
    const made = attempt(() => work(progressed))
    if (!types.isPromise(made)) {
      if (callback && isNextTurn) this.#clock.soon(() => this.#call(callback, null, made))
      else if (callback) this.#call(callback, null, made)
      return Promise.resolve(made)
    }
    if (callback) waits?.()
    const answered = isTimed ? this.#inTime(made, progress) : made
    if (failed) answered.catch((error: unknown) => this.#clock.soon(() => failed(error)))
    if (!callback) return answered
    return answered.then(
      (value) => {
        this.#call(callback, null, value)
        return value
      },
      (error: unknown) => {
        this.#call(callback, error)
        return undefined as T
      },
    )
  }

  /**
   * Passes an error that the callback throws to the same callback, as connect-redis does, because frameworks continue
   * the request in it. A second error is uncaught.
   */
  #call<T>(callback: StoreCallback<T>, error: unknown, value?: T): void {
    try {
      if (error === null) callback(null, value)
      else callback(error)
    } catch (thrown) {
      try {
        callback(thrown)
      } catch (again) {
        this.#clock.soon(() => {
          throw again
        })
      }
    }
  }

  #inTime<T>(made: Promise<T>, progress: Progress): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: Timer
      const watch = () => {
        const timeoutMs = this.#timeoutMs()
        timer = this.#clock.after(timeoutMs, () => {
          if (!progress.isMade)
            return reject(new SojournError('TIMEOUT', `the session store did not answer within ${timeoutMs} ms`))
          progress.isMade = false
          watch()
        })
        timer.hold()
      }
      watch()
      made.then(
        (value) => {
          timer.cancel()
          resolve(value)
        },
        (error: unknown) => {
          timer.cancel()
          reject(error)
        },
      )
    })
  }
}
