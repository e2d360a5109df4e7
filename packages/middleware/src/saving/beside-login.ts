/**
 * Decides what a request may write to a session whose id a login has replaced under it (`replacements.ts`, ADR 90).
 *
 * Somebody may have planted that id, so such a request must gain nothing from coming late. Its save takes its place
 * before the login, or has none. Only a second login of the same user comes after it, and gets the new id.
 */
import {
  changedFields,
  type Data,
  type FieldUses,
  orderedFields,
  SojournError,
  sameValue,
  withFields,
} from '@sojourn/core/internal'
import { withStatus } from '../error-status.js'
import { fieldOf } from '../snapshots/snapshot.js'
import { isReauthenticated, type LoginOptions, userIn } from './logins.js'
import type { Replacement } from './replacements.js'

/** A request's save. */
export interface Save {
  readonly base: Data
  readonly next: Data
  /** Undefined for a socket, which may have read any field. */
  readonly uses: FieldUses | undefined
  /** The pointers in `merge` and `counters`. */
  readonly declared: readonly string[]
}

/** Returns the undeclared fields that a save changes, that it writes, and that it depends on. */
export const fieldsUsedBy = ({ base, next, uses, declared }: Save) => {
  const isOrdered = orderedFields(declared)
  const assigns = uses?.assigns.filter(isOrdered) ?? []
  const edited = changedFields(base, next).filter(isOrdered)
  const unassigned = edited.filter((key) => !assigns.includes(key))
  const reads = uses?.reads && [...new Set([...uses.reads.filter(isOrdered), ...unassigned])]
  return { edited, reads, writes: [...assigns, ...unassigned] }
}

/** Returns the data with these fields as they are in `source`. */
const withFieldsOf = (data: Data, keys: readonly string[], source: Data): Data =>
  withFields(data, new Map(keys.map((key) => [key, fieldOf(source, key)])))

/** The error of a request whose changes have no place before a login. */
export const overtakenError = (remedy = 'Repeat the request'): unknown =>
  withStatus(
    new SojournError(
      'SESSION_CONFLICT',
      `save: nothing was saved, because a login has overtaken the request. ${remedy}`,
    ),
  )

/**
 * Returns a save as it would have been before the login, which then overwrites the fields that it has written. The owner
 * does the rest: it puts the result before the saves since the login.
 * @param stored the session's present data
 * @throws SESSION_CONFLICT if the login has read a field that the save writes, or if the save would change the user
 */
export const beforeLogin = (save: Save, login: Replacement, stored: Data, settings: LoginOptions) => {
  const { reads, writes } = fieldsUsedBy(save)
  if (writes.some((key) => login.reads?.includes(key) ?? true))
    throw overtakenError(
      'The login has read a field that the request changes. To keep both changes, name it in `merge`',
    )
  const isOwn = (key: string) => !login.writes?.includes(key)
  const next = withFieldsOf(
    save.next,
    writes.filter((key) => !isOwn(key)),
    save.base,
  )
  const result = withFieldsOf(stored, changedFields(save.base, next), next)
  if (userIn(result, settings) !== userIn(stored, settings)) throw overtakenError()
  const uses: FieldUses | undefined = save.uses && {
    ...save.uses,
    readAt: login.written,
    reads: save.uses.reads && reads?.filter((key) => save.uses!.reads!.includes(key) && isOwn(key)),
    assigns: save.uses.assigns.filter(isOwn),
    isStale: true,
    prevails: false,
    precedesLogin: true,
  }
  return { next, uses }
}

/** True for a page view that has changed only fields which others have changed, too, as with `lastSeen`. */
export const isIncidental = (save: Save, stored: Data): boolean =>
  save.uses?.isPageView === true &&
  fieldsUsedBy(save).edited.every((key) => !sameValue(fieldOf(save.base, key), fieldOf(stored, key)))

/** True if two states have the same user, logged in by the same methods. */
export const isSameLogin = (a: Data, b: Data, settings: LoginOptions): boolean =>
  userIn(a, settings) === userIn(b, settings) &&
  !isReauthenticated(a, b, settings) &&
  !isReauthenticated(b, a, settings)

/**
 * Returns the session's data after a second login. That one has not seen the session, so its changes count only if they
 * depend on nothing that it has missed. Otherwise, the first login has done the same job on the right data.
 */
export const afterSecondLogin = (save: Save, stored: Data): Data => {
  const { base, next } = save
  const { reads = changedFields(base, stored).filter(orderedFields(save.declared)), edited } = fieldsUsedBy(save)
  const isMissed = (key: string) => [base, next].every((data) => !sameValue(fieldOf(data, key), fieldOf(stored, key)))
  return reads.some(isMissed) ? stored : withFieldsOf(stored, edited, next)
}
