/**
 * Tracks whether an app tells Sojourn who its users are. A middleware without `subject` stores a login as mere data, so
 * a ban by `endSubject` would succeed, and leave the user logged in. The call fails instead (call-mistakes.ts).
 */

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
