/** Reports failures that the app may not otherwise see, such as a save that fails after the response has begun. */
import { type SessionKey, sessionKey } from '@sojourn/core/internal'

export interface SaveFailure {
  /** The session's public identifier, which cannot be used to open it. */
  readonly handle: SessionKey
  readonly error: unknown
}

/** Returns a function that reports errors of one session, or undefined without a listener. */
export const createErrorReporter = (sid: string, onSaveError: ((failure: SaveFailure) => void) | undefined) =>
  // A faulty `genid` may return an id that is not a string. That is rejected elsewhere, and must not crash here.
  onSaveError && ((error: unknown) => onSaveError({ handle: sessionKey(String(sid)), error }))

/**
 * Returns the handler for the failure of a mistaken call, unless the app has given a callback. Loops over sessions often
 * ignore their results, and an unhandled rejection would end the process. The call's promise is still rejected.
 */
export const reporterOf = (callback: unknown) => (typeof callback === 'function' ? undefined : console.error)
