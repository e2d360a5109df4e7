/** Looks up the user and password again for each new connection, because hosted databases rotate credentials. */
import { isSojournError, messageOf, type SharedStorageOptions } from '@sojourn/core/internal'
import { TIMED_OUT, withTimeout } from './deadline.js'
import { storeError } from './failure.js'
import type { EngineSettings } from './options.js'

export interface DatabaseLogin {
  readonly user: string | undefined
  readonly password: string | undefined
}

/** The settings from which a `Database` is created. */
export interface DatabaseContext<L> {
  readonly limits: EngineSettings
  readonly region: SharedStorageOptions
  /** The parsed location. Its servers and names are fixed at the start, and only its credentials can change. */
  readonly location: L
  /** Returns the location with the current credentials. @throws STORE_FAILED, marked as transient */
  readonly withCurrentLogin: () => Promise<L>
}

/** @param readLogin rereads the location, whose credentials may have changed */
export const databaseContextOf = <L extends DatabaseLogin>(
  location: L,
  readLogin: () => DatabaseLogin,
  limits: EngineSettings,
  region: SharedStorageOptions,
): DatabaseContext<L> => ({
  limits,
  region,
  location,
  async withCurrentLogin() {
    const { password: getPassword, connectTimeoutMs } = limits
    const passwordError = (reason: string) => storeError('the password of the database is unknown', reason, true)
    let login: DatabaseLogin
    let providedPassword: unknown
    try {
      login = readLogin()
      providedPassword =
        getPassword && (await withTimeout(region.clock, connectTimeoutMs, Promise.resolve(getPassword())))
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
