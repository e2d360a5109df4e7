/**
 * Variants of session calls that return synchronously when the answer is in memory. Adapters use them to avoid the cost
 * of promises on every request.
 */
import { types } from 'node:util'
import type { IsAssigned } from '../document/lineage.js'
import type { ReadOptions, ReplaceOptions, TouchOptions } from '../options/options.generated.js'
import type { AnyData, Session } from './session.js'

/** A value, or a promise of it. */
export type MaybePromise<T> = T | Promise<T>

/**
 * Alternatives to `get`, `touch` and `replace` for adapters, if `sessions` has them. They return values instead of
 * promises if memory has the answer, and throw instead of rejecting. They are not for applications.
 *
 * @internal
 */
export interface AtOnce {
  getNow<T extends object = AnyData>(id: string, options?: ReadOptions): MaybePromise<Session<T> | undefined>
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined>
  /** @param isAssigned decides for each object, like the option `assigned`. Default: that option */
  replaceNow<T extends object = AnyData>(
    id: string,
    next: T,
    options?: ReplaceOptions,
    isAssigned?: IsAssigned,
  ): MaybePromise<Session<T>>
}

/** Like `then`, but calls `next` synchronously if the value is not a promise. */
export const andThen = <T, U>(value: MaybePromise<T>, next: (value: T) => MaybePromise<U>): MaybePromise<U> =>
  types.isPromise(value) ? value.then(next) : next(value)

/** Calls a function and returns a promise. An async function would do the same, but allocates three more promises. */
export const callAsPromise = <T>(call: () => MaybePromise<T>): Promise<T> => Promise.resolve(rejectOnThrow(call))

/** Calls a function, and turns an exception into a rejected promise. */
export const rejectOnThrow = <T>(call: () => MaybePromise<T>): MaybePromise<T> => {
  try {
    return call()
  } catch (error) {
    return Promise.reject(error)
  }
}
