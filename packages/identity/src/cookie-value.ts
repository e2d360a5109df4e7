/**
 * Encodes and decodes the value of a session cookie. It holds the session id and, optionally, the position of the
 * session's last write (so that another region can wait for it), the time of issue, and a signature.
 */
import { KEY_DEVICE_PREFIX, MAX_ID_CHARS, oldKeyCookies, SojournError, sessionKey } from '@sojourn/core/internal'
import { MAC_BYTES, type SecretKeys, sign, signerOf } from './hmac.js'
import type { SerializeOptions } from './options.generated.js'
import { isPosition } from './options.js'

/** The content of a request's session cookie. */
export interface CookieValue {
  /** The secret that opens the session. */
  readonly id: string
  /** The position of the session's last write. `get(id, { after })` waits until its region has that write. */
  readonly after?: string
  /** When the cookie was issued, in milliseconds since the epoch, or 0 if unknown. Not enumerable. */
  readonly issuedAt?: number
  /** True for the spare cookie, which holds a visitor's session without overwriting the main cookie. Not enumerable. */
  readonly isSpare?: boolean
  /** For a spare cookie that was issued because the main one opened no session: a marker of that id. Not enumerable. */
  readonly standsInFor?: string | undefined
  /** True if the first key has not signed the cookie, so that it should be sent again. Not enumerable. */
  readonly needsSigning?: boolean
}

const STAND_IN = /^s[\da-f]{8}\./

/**
 * @internal Returns the marker of a spare cookie that stands in for the session of an id. It goes before the position.
 * @example cookie.serialize(guest, { spare: true, after: standInMarker(id) })
 */
export const standInMarker = (id: string): string => `s${sessionKey(`stand-in for ${id}`).slice(0, 8)}.`

/** Only the middleware needs the fields after `after`, so they are getters, which are not enumerable. */
class IssuedValue implements CookieValue {
  readonly id: string
  declare readonly after?: string
  readonly #issuedAt: number
  readonly #isSpare: boolean
  readonly #standsInFor: string | undefined
  readonly #needsSigning: boolean

  constructor(id: string, after: string, issuedAt: number, isSpare: boolean, needsSigning: boolean) {
    this.id = id
    this.#standsInFor = isSpare ? STAND_IN.exec(after)?.[0] : undefined
    const position = after.slice(this.#standsInFor?.length)
    if (position !== '') this.after = position
    this.#issuedAt = issuedAt
    this.#isSpare = isSpare
    this.#needsSigning = needsSigning
  }

  get issuedAt(): number {
    return this.#issuedAt
  }

  get isSpare(): boolean {
    return this.#isSpare
  }

  get standsInFor(): string | undefined {
    return this.#standsInFor
  }

  get needsSigning(): boolean {
    return this.#needsSigning
  }
}

/**
 * Values must survive `encodeURIComponent` and `decodeURIComponent`, because many frameworks apply one of them. So an
 * id that contains other characters, or the separator, is written in Base64 after a prefix.
 */
const SEPARATOR = '!'
const BASE64_PREFIX = '*'
const PLAIN_ID = /^[\w.-]+$/
/** The separator of the older format, which has percent-encoded ids and no time. */
const OLD_SEPARATOR = ':'
/** Matches the start of a value whose separator a framework has percent-encoded, after an id made by Sojourn. */
const ENCODED_SEPARATOR = /^[\w-]{22}\.[\w-]{22}%(?:21|3a)/i
const PURPOSE = 'sojourn cookie'
/** Percent-encoding turns one UTF-16 code unit into at most nine characters. */
const MAX_ENCODED_CHARS = MAX_ID_CHARS * 9
const TIME = /^[\da-z]{1,10}$/

/**
 * Writes `id`, `id!after`, `id!after!time`, or the signed form `id!after!time!signature`.
 * @param name the cookie's name, which is signed too, so that the value is not valid in another cookie
 * @throws INVALID_OPTION for an id that is not valid Unicode
 */
export const encodeCookieValue = (
  name: string,
  { id, after = '', issuedAt }: Pick<CookieValue, 'id'> & Pick<SerializeOptions, 'after' | 'issuedAt'>,
  keys: SecretKeys | undefined,
): string => {
  if (!id.isWellFormed())
    throw new SojournError('INVALID_OPTION', 'the id has a lone surrogate; give valid Unicode', { option: 'id' })
  const encodedId = PLAIN_ID.test(id) ? id : BASE64_PREFIX + Buffer.from(id).toString('base64url')
  if (issuedAt === undefined) return after === '' ? encodedId : encodedId + SEPARATOR + after
  const time = Math.floor(issuedAt).toString(36)
  if (keys === undefined) return [encodedId, after, time].join(SEPARATOR)
  const signature = sign(keys, PURPOSE, name, encodeURIComponent(id), after, time).toString('base64url')
  return [encodedId, after, time, signature].join(SEPARATOR)
}

/** Returns undefined for a malformed value and, if keys are given, for one that lacks a required signature. */
export const decodeCookieValue = (
  name: string,
  text: string,
  keys: SecretKeys | undefined,
  isSpare = false,
  acceptsUnsigned = false,
): IssuedValue | undefined => {
  const isEncoded = ENCODED_SEPARATOR.test(text)
  const parsed = isEncoded ? undefined : parseFields(name, text, keys, isSpare, acceptsUnsigned)
  // Retry with percent-decoding, unless the value is unsigned and its percent sign may belong to the id.
  if (parsed !== undefined || !(isEncoded || (keys && !acceptsUnsigned && text.includes('%')))) return parsed
  return parseFields(name, tryPercentDecode(text) ?? '', keys, isSpare, acceptsUnsigned)
}

const parseFields = (
  name: string,
  text: string,
  keys: SecretKeys | undefined,
  isSpare: boolean,
  acceptsUnsigned: boolean,
): IssuedValue | undefined => {
  const isOldFormat = text.includes(OLD_SEPARATOR)
  // The fields are id, after, time and signature. The older format has no time.
  const [encodedId = '', after = '', ...trailingFields] = text.split(isOldFormat ? OLD_SEPARATOR : SEPARATOR)
  const timeFields = isOldFormat ? [] : trailingFields.splice(0, 1)
  const [signature = '', extraField] = trailingFields
  const id = decodeId(encodedId)
  if (id === undefined || extraField !== undefined || (after !== '' && !isPosition(after))) return undefined
  if (id.endsWith(KEY_DEVICE_PREFIX, id.length - 1)) return undefined
  if (!timeFields.every((time) => TIME.test(time))) return undefined
  const signer = keys
    ? signerOf(keys, decodeMac(signature), PURPOSE, name, encodeURIComponent(id), after, ...timeFields)
    : 0
  if (signer < 0 && !acceptsUnsigned) return undefined
  if (signer > 0) oldKeyCookies.count++
  return new IssuedValue(id, after, Number.parseInt(timeFields[0] ?? '0', 36), isSpare, signer !== 0)
}

/** Returns no bytes unless the Base64 is canonical, so that each signature has exactly one spelling. */
const decodeMac = (text: string): Uint8Array => {
  const mac = Buffer.from(text, 'base64url')
  return mac.length === MAC_BYTES && mac.toString('base64url') === text ? mac : new Uint8Array()
}

const decodeId = (encodedId: string): string | undefined => {
  if (encodedId === '' || encodedId.length > MAX_ENCODED_CHARS) return undefined
  if (encodedId.length <= MAX_ID_CHARS && PLAIN_ID.test(encodedId)) return encodedId
  const id = encodedId.startsWith(BASE64_PREFIX) ? fromBase64(encodedId.slice(1)) : undefined
  if (id !== undefined) return id
  const decoded = tryPercentDecode(encodedId)
  return decoded !== undefined && decoded.length <= MAX_ID_CHARS && encodeURIComponent(decoded) === encodedId
    ? decoded
    : undefined
}

/** Decodes a Base64 id. Undefined unless it is canonical, since an id in the older format may also begin with `*`. */
const fromBase64 = (text: string): string | undefined => {
  const id = Buffer.from(text, 'base64url').toString()
  const isCanonical =
    id !== '' && !PLAIN_ID.test(id) && id.length <= MAX_ID_CHARS && Buffer.from(id).toString('base64url') === text
  return isCanonical ? id : undefined
}

export const tryPercentDecode = (text: string): string | undefined => {
  try {
    return decodeURIComponent(text)
  } catch {
    return undefined
  }
}
