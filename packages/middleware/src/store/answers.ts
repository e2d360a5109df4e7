/**
 * Delivers the result of a `SojournStore` call by callback or by promise, because session middleware uses both, and
 * fails a call that makes no progress within the timeout.
 */
import {
  type Clock,
  captureContext,
  isThenable,
  type MaybePromise,
  rejectOnThrow,
  SojournError,
  type Timer,
} from '@sojourn/core/internal'
import { withOutageStatus } from '../error-status.js'

export type StoreCallback<T> = (error: unknown, value?: T) => void

/** A flag that the call sets when it makes progress, and that each timeout check clears. */
interface Progress {
  hasProgressed: boolean
}

export interface CallbackOptions {
  /** Defers the callback even if the result is ready, so that the requests of one tick are handled as a batch. */
  readonly isNextTick?: boolean
  /** False for work that enforces its own time limits. */
  readonly isTimed?: boolean
  /** Called if the result is not ready, before the callback has to wait. */
  readonly waits?: () => void
  /** Called with the error of a failed call, in a later tick. */
  readonly failed?: ((error: unknown) => void) | undefined
}

/**
 * Calls a callback. Frameworks continue the request inside it, so it may throw. It is then called a second time, with
 * that error, as connect-redis does.
 */
const invokeCallback = <T>(callback: StoreCallback<T>, error: unknown, value?: T): void => {
  try {
    if (error === null) callback(null, value)
    else callback(error)
  } catch (thrown) {
    callback(thrown)
  }
}

const rethrowWithOutageStatus = (error: unknown): never => {
  throw withOutageStatus(error)
}

export class ResultDelivery {
  readonly #clock: Clock
  readonly #timeoutMs: () => number

  /** @param timeoutMs a call fails with TIMEOUT after this long without progress */
  constructor(clock: Clock, timeoutMs: () => number) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /**
   * Runs `work` and delivers its result, synchronously if possible, so that express-session sends a single packet.
   * @param work receives a function to call on progress, which extends the timeout
   */
  deliver<T>(
    callback: StoreCallback<T> | undefined,
    work: (onProgress: () => void) => MaybePromise<T>,
    { isNextTick = false, isTimed = true, waits, failed }: CallbackOptions = {},
  ): Promise<T> {
    const progress: Progress = { hasProgressed: false }
    const onProgress = () => {
      progress.hasProgressed = true
    }
    const result = rejectOnThrow(() => work(onProgress))
    if (!isThenable(result)) {
      if (callback && isNextTick) this.#soon(() => this.#invokeDetached(callback, null, result))
      else if (callback) invokeCallback(callback, null, result)
      return Promise.resolve(result)
    }
    if (callback) waits?.()
    const outcome = isTimed ? this.#withTimeout(result, progress) : result.catch(rethrowWithOutageStatus)
    if (failed) outcome.catch((error: unknown) => this.#soon(() => failed(error)))
    if (!callback) return outcome
    return outcome.then(
      (value) => {
        this.#invokeDetached(callback, null, value)
        return value
      },
      (error: unknown) => {
        this.#invokeDetached(callback, withOutageStatus(error))
        return undefined as T
      },
    )
  }

  /** Runs the app's code in a later tick, and in the async context of its request, which the clock does not keep. */
  #soon(work: () => void): void {
    const context = captureContext()
    this.#clock.soon(() => context.runInAsyncScope(work))
  }

  /** Calls a callback when no caller is left on the stack. If it throws twice, that becomes an uncaught exception. */
  #invokeDetached<T>(callback: StoreCallback<T>, error: unknown, value?: T): void {
    try {
      invokeCallback(callback, error, value)
    } catch (thrown) {
      this.#clock.soon(() => {
        throw thrown
      })
    }
  }

  /** Makes a result fail with TIMEOUT once a whole timeout has passed without progress. */
  #withTimeout<T>(result: Promise<T>, progress: Progress): Promise<T> {
    return new Promise((resolve, reject) => {
      let timer: Timer
      // The timeout is read again when it is over, because a slow database makes it longer.
      const startTimer = (waitedMs: number) => {
        const timeoutMs = this.#timeoutMs()
        if (waitedMs >= timeoutMs)
          return reject(
            new SojournError(
              'TIMEOUT',
              `the session store did not answer within ${waitedMs} ms. Check its health, or raise the \`timeout\` of SojournStore`,
            ),
          )
        progress.hasProgressed = false
        timer = this.#clock.after(timeoutMs - waitedMs, () => startTimer(progress.hasProgressed ? 0 : timeoutMs))
        timer.hold()
      }
      startTimer(0)
      result.then(
        (value) => {
          timer.cancel()
          resolve(value)
        },
        (error: unknown) => {
          timer.cancel()
          reject(withOutageStatus(error))
        },
      )
    })
  }
}
