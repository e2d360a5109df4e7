/** Finds user and password for each new connection, because hosted databases rotate them. */
import { type Clock, isSojournError, messageOf } from '@sojourn/core/internal'
import { LATE, within } from './deadline.js'
import { failure } from './failure.js'
import type { EngineSettings } from './options.js'

export interface DatabaseLogin {
  readonly user: string | undefined
  readonly password: string | undefined
}

/** A location, whose servers and names stay as they were at the start. */
export interface DatabaseLocation<L> {
  readonly location: L
  /** The location with the current login. @throws STORE_FAILED, which may pass */
  readonly current: () => Promise<L>
}

/** @param latest reads the location again */
export const databaseLocationOf = <L extends DatabaseLogin>(
  location: L,
  latest: () => DatabaseLogin,
  { password: ask, connectTimeoutMs }: EngineSettings,
  clock: Clock,
): DatabaseLocation<L> => ({
  location,
  async current() {
    const unknown = (why: string) => failure('the password of the database is unknown', why, true)
    let login: DatabaseLogin
    let answer: unknown
    try {
      login = latest()
      answer = ask && (await within(clock, connectTimeoutMs, Promise.resolve(ask())))
    } catch (error) {
      throw unknown(isSojournError(error) ? messageOf(error) : String(error))
    }
    if (ask && typeof answer !== 'string')
      throw unknown(`password() gave no ${answer === LATE ? `answer within ${connectTimeoutMs} ms` : 'string'}`)
    return { ...location, user: login.user, password: (answer as string | undefined) ?? login.password }
  },
})
