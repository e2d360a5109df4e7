/**
 * Decides what a request may write to a session whose id a login has replaced under it (`replacements.ts`, ADR 90).
 *
 * Somebody may have planted that id, so such a request must gain nothing from coming late. Until the new id is first
 * used, its save can take its place before the login, and a second login of the same user can take the first one's place.
 */
import {
  changedFields,
  type Data,
  type FieldUses,
  orderedFields,
  SojournError,
  withFields,
} from '@sojourn/core/internal'
import { fieldOf } from '../drafts/snapshot.js'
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
const fieldsUsedBy = ({ base, next, uses, declared }: Save) => {
  const isOrdered = orderedFields(declared)
  const assigns = uses?.assigns.filter(isOrdered) ?? []
  const edited = changedFields(base, next).filter(isOrdered)
  const unassigned = edited.filter((key) => !assigns.includes(key))
  const reads = uses?.reads && [...new Set([...uses.reads.filter(isOrdered), ...unassigned])]
  return { edited, reads, writes: [...assigns, ...unassigned] }
}

/** Like {@link fieldsUsedBy}. A login also writes the declared fields that it deletes, or assigns without a read. */
export const fieldsOfLogin = (save: Save): Pick<Replacement, 'reads' | 'writes'> => {
  const { base, next, uses, declared } = save
  const { reads, writes } = fieldsUsedBy(save)
  const deleted = changedFields(base, next).filter((key) => fieldOf(next, key) === undefined)
  const reset = [...deleted, ...(uses?.assigns ?? []).filter((key) => !uses?.reads?.includes(key))]
  return { reads, writes: [...writes, ...reset.filter((key) => !orderedFields(declared)(key))] }
}

/** Returns the data with these fields as they are in `source`. */
const withFieldsOf = (data: Data, keys: readonly string[], source: Data): Data =>
  withFields(data, new Map(keys.map((key) => [key, fieldOf(source, key)])))

/** True if two states have the same user, logged in by the same methods. */
const isSameLogin = (a: Data, b: Data, settings: LoginOptions): boolean =>
  userIn(a, settings) === userIn(b, settings) &&
  !isReauthenticated(a, b, settings) &&
  !isReauthenticated(b, a, settings)

/** The error of a request whose changes have no place before a login. */
export const overtakenError = (remedy = 'Single cases need no remedy'): SojournError =>
  new SojournError('SESSION_CONFLICT', `save: nothing was saved, because a login has overtaken the request. ${remedy}`)

/**
 * Returns a save as it would have been before the login, which then overwrites the fields that it has written. The owner
 * does the rest: it puts the result before the saves since the login.
 * @param stored the session's present data
 * @throws SESSION_CONFLICT if the login has read a field that the save writes, or if the save would change the user
 * or the methods of the login
 */
export const beforeLogin = (save: Save, login: Replacement, stored: Data, settings: LoginOptions) => {
  const { reads, writes } = fieldsUsedBy(save)
  if (writes.some((key) => login.reads?.includes(key) ?? true))
    throw overtakenError(
      'The login has read a field that the request changes. To keep both changes, name it in `merge`',
    )
  // The cookie's attributes are the login's, too.
  const isOwn = (key: string) => orderedFields([])(key) && login.writes !== undefined && !login.writes.includes(key)
  const overwritten = changedFields(save.base, save.next).filter((key) => !isOwn(key))
  const next = withFieldsOf(save.next, overwritten, save.base)
  const result = withFieldsOf(stored, changedFields(save.base, next), next)
  if (!isSameLogin(result, stored, settings)) throw overtakenError()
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

/**
 * Returns the session's data as if a second login had run instead of the first: it has nothing that the first has written.
 * Returns undefined for another user or other methods, or if the second login has missed a field that it has read.
 * @param stored the data that the first login has left
 */
export const insteadOfLogin = (save: Save, first: Replacement, stored: Data, settings: LoginOptions) => {
  const { base, next } = save
  if (!isSameLogin(next, stored, settings) || first.writes === undefined) return undefined
  const { reads, writes = [] } = fieldsOfLogin(save)
  const visitor = withFieldsOf(stored, first.writes, base)
  const missed = changedFields(base, visitor).filter(orderedFields(save.declared))
  if (missed.some((key) => reads?.includes(key) ?? true)) return undefined
  const bookkeeping = Object.keys(next).filter((key) => !orderedFields([])(key))
  return withFieldsOf(visitor, [...writes, ...bookkeeping], next)
}
