/** Tries several servers in turn, without waiting long for one that is silent. */
import { type Clock, messageOf, SojournError } from '@sojourn/core/internal'
import type { DatabaseSession } from './reconnecting-connection.js'

/** How long the next server waits for an answer of the previous one. Milliseconds. */
const STAGGER_MS = 250

/**
 * Resolves with the first connection, and closes later ones.
 * @throws one error that names the failures of all attempts
 */
export const firstReady = <S extends DatabaseSession>(
  clock: Clock,
  attempts: readonly (() => Promise<S>)[],
  isPassing: (error: unknown) => boolean,
): Promise<S> =>
  new Promise((resolve, reject) => {
    const errors: SojournError[] = []
    const fail = () => {
      // If one server may accept writes soon, its error decides whether to try again.
      const { code, cause } = errors.find(isPassing) ?? errors[0]!
      reject(new SojournError(code, errors.map(messageOf).join('; '), { cause }))
    }
    let started = 0
    let failed = 0
    let isOver = false
    const next = () => {
      const at = started
      const attempt = attempts[at]
      if (isOver || attempt === undefined) return
      started++
      const timer = clock.after(STAGGER_MS, next)
      attempt().then(
        (ready) => {
          timer.cancel()
          if (isOver) return ready.abort()
          isOver = true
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
