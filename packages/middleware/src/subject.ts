/** Detects logins in a session's data, through the app's functions `subject` (who is logged in) and `auth` (how). */
import { isUtf8 } from 'node:buffer'
import type { AnyData } from '@sojourn/core'
import {
  type CreateOptions,
  type Data,
  formatValue,
  isThenable,
  refuseOption,
  SojournError,
} from '@sojourn/core/internal'

/** Returns the user's id, or undefined, null or '' if nobody is logged in. */
export type SubjectOf = (session: AnyData) => string | number | null | undefined

/** Returns the user in the data. @throws INVALID_OPTION if the function returns neither a string nor a number */
export const subjectIn = (data: Data, subjectOf: SubjectOf | undefined): string | undefined => {
  const subject: unknown = subjectOf?.(data)
  if (subject === undefined || subject === null || subject === '') return undefined
  if (typeof subject === 'string' || typeof subject === 'number') return String(subject)
  const message = `subject: the function returned ${formatValue(subject)}; return the id of the user, as a string or a number`
  throw new SojournError('INVALID_OPTION', message, { option: 'subject' })
}

/** Returns the ID token claims of the login at an identity provider. Only `sid`, `acr` and `amr` are used. */
export type AuthOf = (session: AnyData) => Claims | null | undefined

interface Claims {
  readonly sid?: string | null | undefined
  readonly acr?: string | null | undefined
  readonly amr?: readonly string[] | null | undefined
}

/** The options that read a login from the data. */
export interface LoginOptions {
  readonly subject?: SubjectOf | undefined
  readonly auth?: AuthOf | undefined
}

/** @throws INVALID_OPTION */
export const checkLogins = ({ subject, auth }: LoginOptions): void => {
  if (auth && !subject) refuseOption('auth', 'describes the login of a user. Give `subject`, too')
}

/** @throws INVALID_OPTION */
const claimsIn = (data: Data, authOf: AuthOf) => {
  const claims = authOf(data) ?? {}
  if (typeof claims !== 'object' || isThenable(claims))
    refuseOption(
      'auth',
      `the function returned a ${isThenable(claims) ? 'promise' : typeof claims}; return { sid, acr, amr }`,
    )
  return { sid: claims.sid ?? undefined, acr: claims.acr ?? undefined, amr: claims.amr ?? undefined }
}

/** Returns the options of `create` and `elevate` for the user in the data, or undefined if nobody is logged in. */
export const loginIn = (
  data: Data,
  options: LoginOptions,
): (Pick<CreateOptions, 'auth'> & { subject: string }) | undefined => {
  const subject = subjectIn(data, options.subject)
  return subject === undefined ? undefined : { subject, ...(options.auth && { auth: claimsIn(data, options.auth) }) }
}

/**
 * Returns true if the same user has logged in again, or with an additional method. A claim that has merely disappeared
 * does not count, because the ID token of a refresh may lack it.
 */
export const isReauthenticated = (next: Data, base: Data, { subject, auth }: LoginOptions): boolean => {
  const user = auth && subjectIn(next, subject)
  if (!auth || user === undefined || user !== subjectIn(base, subject)) return false
  const [current, previous] = [claimsIn(next, auth), claimsIn(base, auth)]
  const hasNewValue = (name: keyof Claims) =>
    [current[name] ?? []].flat().some((value) => ![previous[name]].flat().includes(value))
  return hasNewValue('sid') || hasNewValue('acr') || hasNewValue('amr')
}

/** Decodes a User-Agent header, which Node.js reads as Latin-1. */
export const decodeUserAgent = (userAgent: string | undefined): string | undefined => {
  const bytes = Buffer.from(userAgent ?? '', 'latin1')
  return isUtf8(bytes) ? bytes.toString() : userAgent
}
