/** The argument of the option `onSaveError`, which reports saves that fail after the response may have begun. */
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
