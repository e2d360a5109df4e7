/**
 * Works with promises of any library. zone.js and Bluebird replace the global `Promise`, before or after Sojourn has
 * loaded, while async functions keep returning native promises. So no class tells a promise from a value, and the
 * newer static methods of `Promise` may differ from the standard. The linter holds us to these functions.
 *
 * Give `Promise.all` and `Promise.race` only arrays: zone.js takes a Set or an iterator for empty.
 */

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
