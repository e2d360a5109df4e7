/** Connects to the first usable server of a list. Attempts overlap, so an unresponsive server costs little time. */
import { type Clock, messageOf, SojournError } from '@sojourn/core/internal'
import { isTransientFailure } from './failure.js'
import type { DatabaseSession } from './reconnecting-connection.js'

/** How long an attempt runs alone before the next server is tried as well. */
const STAGGER_MS = 250

/**
 * Resolves with the first connection that opens, and closes any that open later.
 * @throws one error that names the failures of all attempts
 */
export const connectToFirstReady = <Session extends DatabaseSession>(
  clock: Clock,
  attempts: readonly (() => Promise<Session>)[],
  isTransient = isTransientFailure,
): Promise<Session> =>
  new Promise((resolve, reject) => {
    const errors: SojournError[] = []
    const rejectWithAllErrors = () => {
      // Prefer a transient error as the cause, so that the caller retries if any server may recover.
      const { code, cause } = errors.find(isTransient) ?? errors[0]!
      reject(new SojournError(code, errors.map(messageOf).join('; '), { cause }))
    }
    let startedCount = 0
    let failedCount = 0
    let isSettled = false
    const startNextAttempt = () => {
      const attemptIndex = startedCount
      const attempt = attempts[attemptIndex]
      if (isSettled || attempt === undefined) return
      startedCount++
      const timer = clock.after(STAGGER_MS, startNextAttempt)
      attempt().then(
        (session) => {
          timer.cancel()
          if (isSettled) return session.abort()
          isSettled = true
          resolve(session)
        },
        (error: SojournError) => {
          timer.cancel()
          errors[attemptIndex] = error
          // After a failure, try the next server at once, unless the timer has already started that attempt.
          if (++failedCount === attempts.length) rejectWithAllErrors()
          else if (startedCount === attemptIndex + 1) startNextAttempt()
        },
      )
    }
    startNextAttempt()
  })
