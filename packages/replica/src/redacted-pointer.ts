/** Keeps personal data out of messages that name a field. Apps use addresses, ids and tokens as keys. */

/** Matches keys that look like field names in source code. Other keys may be personal data. */
const FIELD_NAME = /^(?=.{1,24}$)[$_]?[A-Za-z][A-Za-z_-]*\d{0,2}$/
const MAX_SHOWN_KEYS = 4

/** Matches a longer name that consists of words, such as `isTwoFactorAuthenticationPending` or `__größe`. */
const WORDS = /^(?=.{1,64}$)[$_]*\p{Ll}{1,24}(?:[\p{Lu}_-]\p{Ll}{1,24})*$/u

/**
 * Redacts a top-level key. It keeps the name before a colon, because a message without the field helps nobody. Libraries
 * use keys such as `oauth2:<a host>`, and apps keys such as `state:<a secret>` or `cart:<a user>`.
 */
const redactField = (key: string): string => {
  const [name = '', rest] = key.split(':', 2)
  if (!FIELD_NAME.test(name) && !WORDS.test(name)) return '*'
  return rest === undefined ? name : `${name}:*`
}

/** Redacts a pointer for logs. Below the top level, it is still valid in declarations, where `*` stands for any key. */
export const redactPointer = (pointer: string): string =>
  pointer
    .split('/', 1 + MAX_SHOWN_KEYS)
    .map((key, depth) => (depth === 1 ? redactField(key) : depth === 0 || FIELD_NAME.test(key) ? key : '*'))
    .join('/')

/** Returns a redacted pointer for advice. A declaration of `/*` would take every field out of the order of requests. */
export const toDeclare = (redacted: string): string => redacted.replace(/^\/[^/]*\*[^/]*/, '/<that field>')
