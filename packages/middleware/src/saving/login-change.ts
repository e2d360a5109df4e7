/**
 * Recognizes a login or a logout by comparing two states of a session's data. Apps make no call for either: they set or
 * delete the field that their function `subject` reads.
 */
import type { Data, Session } from '@sojourn/core/internal'
import { NO_DATA } from '../snapshots/snapshot.js'
import { isReauthenticated, type LoginOptions, subjectIn } from './subject.js'

/**
 * What a save does to the session's user. Everything but `none` calls for a new id. Where the session cannot get one,
 * `write-choice.ts` decides whether the save keeps the id, is dropped, or fails.
 */
export type LoginChange =
  | 'none'
  /** A visitor logs in. */
  | 'login'
  /** The same user logs in again, or with an additional method. */
  | 'step-up'
  /** Another user logs in. */
  | 'switch'
  | 'logout'

/** Returns the user in the data. `NO_DATA`, the base of an unstored session, has none, so `subject` is not called. */
export const userIn = (data: Data, { subject }: LoginOptions): string | undefined =>
  data === NO_DATA.data ? undefined : subjectIn(data, subject)

/**
 * Returns what a change of the data from `before` to `after` does to the session's user.
 * @param stored the stored session, whose login may have claims that `before` lacks
 */
export const loginChangeBetween = (before: Data, after: Data, options: LoginOptions, stored?: Session): LoginChange => {
  const user = userIn(after, options)
  const previousUser = userIn(before, options)
  if (user === undefined) return previousUser === undefined ? 'none' : 'logout'
  if (previousUser === undefined) return 'login'
  if (user !== previousUser) return 'switch'
  return isReauthenticated(after, before, options, stored) ? 'step-up' : 'none'
}
