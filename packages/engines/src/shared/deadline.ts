/** The engines' timeouts. They leave out the time in which this process was blocked, and could read no answer. */
import { blameClockOf, type Clock } from '@sojourn/core/internal'

/** The result of {@link withTimeout} after a timeout. */
export const TIMED_OUT = Symbol('late')

/** Resolves with the promise, or with {@link TIMED_OUT} after `limitMs`. The promise may still settle later. */
export const withTimeout = <T>(clock: Clock, limitMs: number, promise: Promise<T>): Promise<T | typeof TIMED_OUT> =>
  new Promise((resolve, reject) => {
    const timer = blameClockOf(clock).after(Math.max(0, limitMs), () => resolve(TIMED_OUT))
    timer.hold()
    promise.then(resolve, reject).finally(() => timer.cancel())
  })
