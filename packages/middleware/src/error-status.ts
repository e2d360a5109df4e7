/** Gives the errors of a request the HTTP status with which frameworks answer. */
import { httpStatusOf, SojournError, withHttpStatus } from '@sojourn/core/internal'

/** True if the server has refused the app's own token, or its scope. */
const isTokenRefusal = (error: unknown): boolean =>
  error instanceof SojournError && (error.code === 'TOKEN_REFUSED' || error.code === 'SCOPE_REFUSED')

/**
 * Like `httpStatusOf`, but two more errors are outages: a database that does not answer, and a refusal of the app's
 * token. With the 401 or 403 that the app has got, a front end would think that its user is logged out.
 */
export const statusOf = (error: SojournError): number => {
  const isUnanswered = error.code === 'STORE_FAILED' && error.reason === 'unanswered'
  return isUnanswered || isTokenRefusal(error) ? 503 : httpStatusOf(error.code)
}

/** Adds the HTTP status to an error of ours that has none yet. */
export const withStatus = (error: unknown, httpStatus?: number): unknown =>
  error instanceof SojournError && !('status' in error) ? withHttpStatus(error, httpStatus ?? statusOf(error)) : error

/**
 * Adds the status only for an outage (a status above 500). Any other error that the app does not catch is its fault,
 * except for that of a save, which already has its status.
 */
export const withOutageStatus = (error: unknown): unknown =>
  error instanceof SojournError && statusOf(error) > 500 ? withStatus(error) : error

/** Adds the status only for a refusal of the app's token. */
export const withTokenStatus = (error: unknown): unknown => (isTokenRefusal(error) ? withStatus(error) : error)
