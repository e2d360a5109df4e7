/**
 * Creates and parses session ids. An id is the secret in a user's cookie, and is never stored.
 *
 * An id that the store creates has the form `locator.secret`. The hash of the locator is the session's public key, so a
 * rotation can replace the secret and keep the key. An id that middleware chose is hashed as a whole.
 */
import { secretOption, textRule } from '../options/option-rules.js'
import { checkOption } from '../options/options.js'
import { sha256Of } from '../ports/platform.js'
import type { Random } from '../ports/ports.js'

/**
 * The public name of a session: the first 16 bytes of SHA-256 of the id, or of its locator if the store created the id,
 * as 32 hex digits. It never changes. Applications see it as the handle.
 */
export type SessionKey = string

/** The first 16 bytes of SHA-256 of an id's secret, as 32 hex digits. Records store this instead of the secret. */
export type SecretHash = string

export const KEY_BYTES = 16
/** The longest id, in UTF-16 code units. Other limits for ids follow from it. */
export const MAX_ID_CHARS = 512

/** The number of random bytes in a locator, and in a secret. */
const PART_BYTES = 16
/** The length of each part in URL-safe Base64 (RFC 4648). */
const PART_CHARS = 22
const GENERATED_ID = /^[\w-]{22}\.[\w-]{22}$/

/** An id that no session has. It replaces invalid ids, such as those of forged cookies. */
const NO_ID = '\0'

/** Lone surrogates are refused, because they would all hash to the same value. */
const isValidId = (id: string): boolean => id !== '' && id.length <= MAX_ID_CHARS && id !== NO_ID && id.isWellFormed()

/** The rule for ids that a caller chooses. */
export const ID_RULE = secretOption(textRule(`a string of 1 to ${MAX_ID_CHARS} characters`, isValidId))

/** Replaces an invalid or overlong id, such as one from a forged cookie, before it is hashed or sent. */
export const boundedId = (id: string): string => (isValidId(id) ? id : NO_ID)

const HANDLE = /^[0-9a-f]{32}$/

export const hasHandleForm = (text: string): boolean => HANDLE.test(text)

/** The rule for handles. Errors do not show the value, because it may be an id. */
export const HANDLE_RULE = secretOption(textRule('a handle of 32 lower-case hex digits', hasHandleForm))

const LOOKUP_RULE = secretOption(textRule('the id of a session, a string', () => true))

/** Accepts every string, because an invalid id simply has no session. @throws INVALID_OPTION for other types */
export const checkId = (id: string): string => {
  if (typeof id !== 'string') checkOption(id, 'id', LOOKUP_RULE)
  return id
}

/** @throws INVALID_OPTION if it is not a handle */
export const checkHandle = (handle: string): SessionKey => {
  checkOption(handle, 'handle', HANDLE_RULE)
  return handle
}

/**
 * True if a text has the form of a handle.
 * @throws INVALID_OPTION for an id or a value that is not a text, because both are mistakes of the caller
 */
export const isHandle = (handle: string): boolean => {
  if (typeof handle !== 'string' || isGenerated(handle)) checkHandle(handle)
  return hasHandleForm(handle)
}

/** An id, split into the key of its session and the hash of its secret. */
export interface ResolvedId {
  readonly key: SessionKey
  /** Undefined if middleware chose the id, which is then secret as a whole. */
  readonly secret: SecretHash | undefined
}

const digits = Array.from({ length: 2 * KEY_BYTES }, () => 0)

/** Copies the digits, because a slice would keep the whole hash in memory and make map lookups several times slower. */
const shortHash = (text: string): string => {
  const hash = sha256Of(text)
  for (let at = 0; at < digits.length; at++) digits[at] = hash.charCodeAt(at)
  return String.fromCharCode.apply(undefined, digits)
}

const isGenerated = (id: string): boolean =>
  id.length === 2 * PART_CHARS + 1 && id[PART_CHARS] === '.' && GENERATED_ID.test(id)

/** @throws INVALID_OPTION if it is not a text */
export const resolveId = (given: string): ResolvedId => {
  const id = boundedId(checkId(given))
  return isGenerated(id)
    ? { key: shortHash(id.slice(0, PART_CHARS)), secret: shortHash(id.slice(PART_CHARS + 1)) }
    : { key: shortHash(id), secret: undefined }
}

/**
 * Returns the key of an id, which is also the handle of its session. The id is a bearer secret. The key is public, and
 * the id cannot be derived from it.
 * @example
 * sessionKey('a-cookie-value') // 32 hex digits, safe for logs
 */
export const sessionKey = (given: string): SessionKey => {
  const id = boundedId(checkId(given))
  return shortHash(isGenerated(id) ? id.slice(0, PART_CHARS) : id)
}

const encodeIdPart = (bytes: Buffer, from: number): string => bytes.toString('base64url', from, from + PART_BYTES)

const randomBuffer = (random: Random, count: number): Buffer => Buffer.from(random.bytes(count))

/**
 * Creates an id: a locator and a secret of 128 random bits each, separated by a dot, in URL-safe Base64 (RFC 4648), 45
 * characters in all.
 */
export const newSessionId = (random: Random): string => {
  const bytes = randomBuffer(random, 2 * PART_BYTES)
  return `${encodeIdPart(bytes, 0)}.${encodeIdPart(bytes, PART_BYTES)}`
}

/**
 * Returns an id for the same session with a new secret.
 * @param id must have been created by the store
 * @param other another such id, whose secret is used. Default: a random secret
 */
export const withNewSecret = (id: string, random: Random, other?: string): string =>
  `${id.slice(0, PART_CHARS)}.${other?.slice(PART_CHARS + 1) ?? encodeIdPart(randomBuffer(random, PART_BYTES), 0)}`
