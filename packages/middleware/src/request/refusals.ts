/**
 * Words the refusal of a save (ADR 143) for two readers. Apps show the message of an error to their visitors, so that is
 * one short sentence. The advice for the app's developers goes to the log, and stays in the error's `cause`.
 */
import { messageOf, printWarning, SojournError, withHttpStatus } from '@sojourn/core/internal'

const loggedAdvice = new Set<string>()
/** The advice names fields, whose number has no bound. */
const MAX_WARNINGS = 20

/** Returns the error with which a request fails. @param cause a SESSION_CONFLICT with the advice */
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
