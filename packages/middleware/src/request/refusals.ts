/** Hands the refusal of a save (ADR 143) to the app. Any visitor can cause one, so it must not harm the process. */
import {
  callAsPromise,
  isSojournError,
  messageOf,
  printWarning,
  SojournError,
  withHttpStatus,
} from '@sojourn/core/internal'

const loggedAdvice = new Set<string>()
/** The advice names fields, whose number has no bound. */
const MAX_WARNINGS = 20

/**
 * Returns the error with which a request fails. Apps show its message to their visitors, so that is one short sentence.
 * @param cause a SESSION_CONFLICT with the advice for the app's developers, which goes to the log
 */
export const publicRefusal = (cause: SojournError): SojournError => {
  const advice = messageOf(cause)
  if (!loggedAdvice.has(advice) && loggedAdvice.size < MAX_WARNINGS) {
    loggedAdvice.add(advice)
    printWarning('SOJOURN_REFUSED_SAVE', advice)
  }
  const message = 'another request has changed the session at the same time, so please try again'
  const { path } = cause
  return withHttpStatus(new SojournError('SESSION_CONFLICT', message, { cause, ...(path && { path }) }), 409)
}

/** The members that Express gives a request. */
interface FailableRequest {
  readonly next?: (error: unknown) => void
  readonly res?: { readonly writableEnded: boolean }
}

/**
 * Wraps the callback of `save`. Many apps throw their errors there, which would end the process, so a throw after a refusal
 * goes to the app's error handler, or to the log. Hiding the refusal instead would let a checkout go on, and charge twice.
 */
export const catchingRefusal =
  (callback: (error: unknown) => unknown, requestOf: () => object | undefined) =>
  (...args: [error?: unknown]): unknown => {
    const [error] = args
    if (!isSojournError(error, 'SESSION_CONFLICT')) return Reflect.apply(callback, undefined, args)
    return callAsPromise(() => callback(error)).catch((thrown: unknown) => {
      const { next, res } = (requestOf() ?? {}) as FailableRequest
      if (next && !res?.writableEnded) next(thrown)
      else console.error(thrown)
    })
  }
