/**
 * Variants of session calls that return synchronously when the answer is in memory. Adapters use them to avoid the cost
 * of promises on every request.
 */

import { isThenable, rejection } from '../base/promises.js'
import type { IsAssigned } from '../crdt/document/lineage.js'
import type { ReadOptions, ReplaceOptions, TouchOptions } from './options.generated.js'
import type { AnyData, Session } from './session.js'

/** A value, or a promise of it. */
export type MaybePromise<T> = T | Promise<T>

/**
 * Variants of `get`, `touch` and `replace` that an implementation of the session API may offer to adapters.
 * They return a value instead of a promise if the answer is in memory, and then throw instead of rejecting.
 * @internal
 */
export interface SyncSessionCalls {
  /** @param isAborted returns true once the caller's request has gone. A read that has waited for long then fails */
  getNow<T extends object = AnyData>(
    id: string,
    options?: ReadOptions,
    isAborted?: () => boolean,
  ): MaybePromise<Session<T> | undefined>
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined>
  /** @param isAssigned tells assigned objects from edited ones. Default: derived from the option `assigned` */
  replaceNow<T extends object = AnyData>(
    id: string,
    next: T,
    options?: ReplaceOptions,
    isAssigned?: IsAssigned,
  ): MaybePromise<Session<T>>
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
