/** Looks up the user and password again for each new connection, because hosted databases rotate credentials. */
import { type Clock, isSojournError, messageOf } from '@sojourn/core/internal'
import { LATE, within } from './deadline.js'
import { failure } from './failure.js'
import type { EngineSettings } from './options.js'

export interface DatabaseLogin {
  readonly user: string | undefined
  readonly password: string | undefined
}

/** A parsed location. Its servers and names are fixed at the start, and only its credentials can change. */
export interface DatabaseLocation<L> {
  readonly location: L
  /** Returns the location with the current credentials. @throws STORE_FAILED, marked as transient */
  readonly current: () => Promise<L>
}

/** @param latest rereads the location, whose credentials may have changed */
export const databaseLocationOf = <L extends DatabaseLogin>(
  location: L,
  latest: () => DatabaseLogin,
  { password: getPassword, connectTimeoutMs }: EngineSettings,
  clock: Clock,
): DatabaseLocation<L> => ({
  location,
  async current() {
    const unknown = (why: string) => failure('the password of the database is unknown', why, true)
    let login: DatabaseLogin
    let answer: unknown
    try {
      login = latest()
      answer = getPassword && (await within(clock, connectTimeoutMs, Promise.resolve(getPassword())))
    } catch (error) {
      throw unknown(isSojournError(error) ? messageOf(error) : String(error))
    }
    if (getPassword && typeof answer !== 'string')
      throw unknown(`password() gave no ${answer === LATE ? `answer within ${connectTimeoutMs} ms` : 'string'}`)
    return { ...location, user: login.user, password: (answer as string | undefined) ?? login.password }
  },
})
