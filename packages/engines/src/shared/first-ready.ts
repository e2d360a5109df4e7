/**
 * Connects to the first usable server of a list. Attempts are staggered, so an unresponsive server costs little time.
 */
import { type Clock, messageOf, SojournError } from '@sojourn/core/internal'
import type { DatabaseSession } from './reconnecting-connection.js'

/** How long an attempt runs alone before the next server is tried as well. */
const STAGGER_MS = 250

/**
 * Resolves with the first connection that opens, and closes any that open later.
 * @throws one error that names the failures of all attempts
 */
export const firstReady = <S extends DatabaseSession>(
  clock: Clock,
  attempts: readonly (() => Promise<S>)[],
  isTransient: (error: unknown) => boolean,
): Promise<S> =>
  new Promise((resolve, reject) => {
    const errors: SojournError[] = []
    const fail = () => {
      // Prefer a transient error as the cause, so that the caller retries if any server may recover.
      const { code, cause } = errors.find(isTransient) ?? errors[0]!
      reject(new SojournError(code, errors.map(messageOf).join('; '), { cause }))
    }
    let started = 0
    let failed = 0
    let isSettled = false
    const next = () => {
      const at = started
      const attempt = attempts[at]
      if (isSettled || attempt === undefined) return
      started++
      const timer = clock.after(STAGGER_MS, next)
      attempt().then(
        (ready) => {
          timer.cancel()
          if (isSettled) return ready.abort()
          isSettled = true
          resolve(ready)
        },
        (error: SojournError) => {
          timer.cancel()
          errors[at] = error
          if (++failed === attempts.length) fail()
          else if (started === at + 1) next()
        },
      )
    }
    next()
  })
