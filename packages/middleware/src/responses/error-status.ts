/** Gives the errors of a request the HTTP status with which frameworks answer. */
import { httpStatusOf, SojournError } from '@sojourn/core/internal'

/** Like `httpStatusOf`, but a database that does not answer is an outage, not a fault of the app. */
export const statusOf = ({ code, reason }: SojournError): number =>
  code === 'STORE_FAILED' && reason === 'unanswered' ? 503 : httpStatusOf(code)

/** Adds the HTTP status to an error. Frameworks send that status, but not the message, which is for developers. */
export const withStatus = (error: unknown, httpStatus?: number): unknown => {
  if (!(error instanceof SojournError) || 'status' in error) return error
  const status = { value: httpStatus ?? statusOf(error), configurable: true, writable: true }
  return Object.defineProperties(error, { status, statusCode: status, expose: { ...status, value: false } })
}

/**
 * Adds the status only for an outage (a status above 500). Any other error that the app does not catch is its fault,
 * except for that of a save, which already has its status.
 */
export const withOutageStatus = (error: unknown): unknown =>
  error instanceof SojournError && statusOf(error) > 500 ? withStatus(error) : error
