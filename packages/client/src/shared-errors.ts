/** Builds the errors that clients have in common, over WebSockets and over `fetch`. */
import { type ErrorDetails, isSojournError, SojournError } from '@sojourn/core'

export const clientClosedError = (): SojournError => new SojournError('CLIENT_CLOSED', 'the client was closed')

export const unansweredError = (callName: string, reason: string, details: ErrorDetails): SojournError =>
  new SojournError('CONNECTION_LOST', `${callName}: the connection ended before the answer came, ${reason}`, details)

export const tooManyCallsError = (limit: number): SojournError =>
  new SojournError(
    'OVERLOADED',
    `${limit} calls wait for an answer (limits.maxInFlight). Make fewer calls at once, or raise that limit`,
    { limit },
  )

/** @param subject names the call, and the part of it that was measured */
export const tooLargeError = (subject: string, bytes: number, limit: number): SojournError =>
  new SojournError(
    'SESSION_TOO_LARGE',
    `${subject} has ${bytes} bytes, and the server takes at most ${limit}. Keep large values outside the session`,
    { limit },
  )

/**
 * @internal The error for a call whose session has too many queued calls. A session may queue only as many as the limit
 * still has room for, so one stuck session cannot use up the limit of all others.
 * @example throw sessionQueueError(2_048, 'limits.maxInFlight', 4_096)
 */
export const sessionQueueError = (queued: number, option: string, limit: number): SojournError =>
  new SojournError(
    'OVERLOADED',
    `${queued} calls wait for an earlier call about this session, and the rest of ${option} (${limit}) is kept for other sessions. Make fewer calls at once`,
    { limit },
  )

/** Explains the timeout of an update whose function has run several times. Returns any other error as it is. */
export const contentionError = (error: unknown, runs: number): unknown =>
  isSojournError(error, 'TIMEOUT')
    ? new SojournError(
        'TIMEOUT',
        `update: other writes kept changing the fields of this function, which ran ${runs} times. For a busy field, use increment or a patch`,
        error.mayHaveApplied ? { mayHaveApplied: true } : {},
      )
    : error
