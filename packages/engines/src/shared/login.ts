/** Looks up the user and password again for each new connection, because hosted databases rotate credentials. */
import { type Clock, isSojournError, messageOf } from '@sojourn/core/internal'
import { TIMED_OUT, withTimeout } from './deadline.js'
import { storeError } from './failure.js'
import type { EngineSettings } from './options.js'

export interface DatabaseLogin {
  readonly user: string | undefined
  readonly password: string | undefined
}

/** A parsed location. Its servers and names are fixed at the start, and only its credentials can change. */
export interface DatabaseLocation<L> {
  readonly location: L
  /** Returns the location with the current credentials. @throws STORE_FAILED, marked as transient */
  readonly withCurrentLogin: () => Promise<L>
}

/** @param readLogin rereads the location, whose credentials may have changed */
export const databaseLocationOf = <L extends DatabaseLogin>(
  location: L,
  readLogin: () => DatabaseLogin,
  { password: getPassword, connectTimeoutMs }: EngineSettings,
  clock: Clock,
): DatabaseLocation<L> => ({
  location,
  async withCurrentLogin() {
    const passwordError = (reason: string) => storeError('the password of the database is unknown', reason, true)
    let login: DatabaseLogin
    let providedPassword: unknown
    try {
      login = readLogin()
      providedPassword = getPassword && (await withTimeout(clock, connectTimeoutMs, Promise.resolve(getPassword())))
    } catch (error) {
      throw passwordError(isSojournError(error) ? messageOf(error) : String(error))
    }
    if (getPassword && typeof providedPassword !== 'string')
      throw passwordError(
        `password() gave no ${providedPassword === TIMED_OUT ? `answer within ${connectTimeoutMs} ms` : 'string'}`,
      )
    return { ...location, user: login.user, password: (providedPassword as string | undefined) ?? login.password }
  },
})
