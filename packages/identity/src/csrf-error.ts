/** The error of both CSRF checks. */
import { SojournError, withHttpStatus } from '@sojourn/core/internal'

/** Hono's default error handler ignores `status`, and calls this method instead. */
const getResponse = { value: () => new Response('Forbidden', { status: 403 }) }

/** The error has the status 403, so that a framework does not answer 500 if the app does not catch it. */
export const csrfError = (reason: string, message: string): SojournError =>
  Object.defineProperties(withHttpStatus(new SojournError('CSRF_REFUSED', message, { reason }), 403), { getResponse })
