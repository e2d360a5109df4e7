/**
 * Tracks whether an app tells Sojourn who its users are. A middleware without `subject` stores a login as mere data, so
 * a ban by `endSubject` would succeed, and leave the user logged in. The call fails instead.
 *
 * The app's own process knows that from its start (call-mistakes.ts). For all others, the region learns it from the
 * sessions that the app creates (`recorded-users.ts` of the region).
 */
import { SojournError } from '../base/errors/errors.js'
import { KEY_SUBJECT } from '../crdt/record/login-limits.js'
import { contextOf } from './call-context.js'

export interface SubjectUse {
  /** True if a middleware or `SojournStore` lacks the option `subject`. */
  isMissing: boolean
  /** True if another one has it, or if the app has logins with a subject in some other way. */
  isUsed: boolean
}

/** It is registered, because a bundle may contain two copies of this file. */
const SUBJECT_USE = Symbol.for('sojourn.subjectUse')

/** Gives a region or client its record. The property is configurable, so that an app's `Proxy` may hide it. */
export const trackSubjectUse = (sessions: object): SubjectUse => {
  const use = { isMissing: false, isUsed: false }
  Object.defineProperty(sessions, SUBJECT_USE, { value: use, configurable: true })
  return use
}

/** Adds to that record. An app's own implementation of the session API has none. */
export const reportSubjectUse = (sessions: object, use: Partial<SubjectUse>): void =>
  void Object.assign(Reflect.get(sessions, SUBJECT_USE) ?? {}, use)

/** False for the subjects under which the Redis and Memcached endpoints keep their keys. */
export const isUser = (subject: unknown): boolean => subject !== undefined && !String(subject).startsWith(KEY_SUBJECT)

/** True for the options of a `create` or `elevate` that records a user. Only the key-value adapters reopen sessions. */
export const recordsUser = (options: { readonly subject?: unknown } | undefined): boolean =>
  isUser(options?.subject) && !contextOf(options).reopens

export const missingSubjectError = (): SojournError =>
  new SojournError(
    'INVALID_OPTION',
    "endSubject has ended nothing, because the middleware or SojournStore does not know a session's user. Give it `subject`, such as (session) => session.user",
    { option: 'subject', mayHaveApplied: true },
  )
