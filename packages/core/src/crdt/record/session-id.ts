/**
 * Creates and parses session ids. An id is the secret in a user's cookie, and is never stored.
 *
 * An id that the store creates has two random parts, `locator.secret`. The hash of the locator is the key under which
 * the session is stored, so a rotation can replace the secret and keep the key. An id that middleware chose has no
 * parts: its key is the hash of the whole id.
 */
import { secretOption, textRule } from '../../base/options/option-rules.js'
import { checkOption } from '../../base/options/options.js'
import { sha256Of } from '../../base/ports/platform.js'
import type { Random } from '../../base/ports/ports.js'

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
const GENERATED_ID_PATTERN = /^[\w-]{22}\.[\w-]{22}$/

/** An id that no session has. It replaces invalid ids, such as those of forged cookies. */
const NO_ID = '\0'

/** Lone surrogates are refused, because they would all hash to the same value. */
const isValidId = (id: string): boolean => id !== '' && id.length <= MAX_ID_CHARS && id !== NO_ID && id.isWellFormed()

export const ID_RULE = secretOption(textRule(`a string of 1 to ${MAX_ID_CHARS} characters`, isValidId))

/** Replaces an invalid or overlong id, such as one from a forged cookie, before it is hashed or sent. */
export const boundedId = (id: string): string => (isValidId(id) ? id : NO_ID)

const HANDLE_PATTERN = /^[0-9a-f]{32}$/

export const hasHandleForm = (text: string): boolean => HANDLE_PATTERN.test(text)

/** The rule for handles. Errors do not show the value, because it may be an id. */
export const HANDLE_RULE = secretOption(textRule('a handle of 32 lower-case hex digits', hasHandleForm))

const ANY_STRING_ID_RULE = secretOption(textRule('the id of a session, a string', () => true))

/** Accepts every string, because an invalid id simply has no session. @throws INVALID_OPTION for other types */
export const checkId = (id: string): string => {
  if (typeof id !== 'string') checkOption(id, 'id', ANY_STRING_ID_RULE)
  return id
}

/** @throws INVALID_OPTION if it is not a handle */
export const checkHandle = (handle: string): SessionKey => {
  checkOption(handle, 'handle', HANDLE_RULE)
  return handle
}

/** True if a text has the form of a handle. @throws INVALID_OPTION if the caller passes an id, or not a string */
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

const hashDigits = Array.from({ length: 2 * KEY_BYTES }, () => 0)

/**
 * Returns the first 32 hex digits of SHA-256. It copies them, because a slice would keep the whole hash in memory and
 * make map lookups several times slower.
 */
const shortHash = (text: string): string => {
  const hash = sha256Of(text)
  for (let at = 0; at < hashDigits.length; at++) hashDigits[at] = hash.charCodeAt(at)
  return String.fromCharCode.apply(undefined, hashDigits)
}

/** Each layer of a call asks for the same key. A locator alone opens nothing, so comparing it reveals no secret. */
let lastLocator = ''
let lastKey = ''

const keyOfLocator = (locator: string): SessionKey => {
  if (locator !== lastLocator) lastKey = shortHash(locator)
  lastLocator = locator
  return lastKey
}

/** True if an id has the form of those that the store creates. */
export const isGenerated = (id: string): boolean =>
  id.length === 2 * PART_CHARS + 1 && id[PART_CHARS] === '.' && GENERATED_ID_PATTERN.test(id)

/** @throws INVALID_OPTION if it is not a text */
export const resolveId = (rawId: string): ResolvedId => {
  const id = boundedId(checkId(rawId))
  return isGenerated(id)
    ? { key: keyOfLocator(id.slice(0, PART_CHARS)), secret: shortHash(id.slice(PART_CHARS + 1)) }
    : { key: shortHash(id), secret: undefined }
}

/**
 * Returns the key of an id, which is also the handle of its session. The id is a bearer secret. The key is public, and
 * the id cannot be derived from it.
 * @example
 * sessionKey('a-cookie-value') // 32 hex digits, safe for logs
 */
export const sessionKey = (rawId: string): SessionKey => {
  const id = boundedId(checkId(rawId))
  return isGenerated(id) ? keyOfLocator(id.slice(0, PART_CHARS)) : shortHash(id)
}

/** Returns the part of an id that {@link sessionKey} hashes, and so has the same key. It may be the whole secret. */
export const locatorOf = (id: string): string => (isGenerated(id) ? id.slice(0, PART_CHARS) : boundedId(id))

const encodeIdPart = (bytes: Buffer, from: number): string => bytes.toString('base64url', from, from + PART_BYTES)

/** Creates an id of 45 characters: a locator, a dot and a secret, each part 128 random bits in URL-safe Base64. */
export const newSessionId = (random: Random): string => {
  const bytes = Buffer.from(random.bytes(2 * PART_BYTES))
  return `${encodeIdPart(bytes, 0)}.${encodeIdPart(bytes, PART_BYTES)}`
}

/** Clients in edge runtimes create secrets, too, so this does without `Buffer`. */
const newSecret = (random: Random): string =>
  random.bytes(PART_BYTES).toBase64({ alphabet: 'base64url' }).slice(0, PART_CHARS)

/**
 * Returns an id for the same session with a new secret.
 * @param id must have been created by the store
 * @param otherId another such id, whose secret is copied. Otherwise, the secret is random
 */
export const withNewSecret = (id: string, random: Random, otherId = ''): string => {
  const secret = isGenerated(otherId) ? otherId.slice(PART_CHARS + 1) : newSecret(random)
  return `${id.slice(0, PART_CHARS)}.${secret}`
}
