/** Keeps personal data out of messages that name a field. Apps use addresses, ids and tokens as keys. */

/** Matches keys that look like field names in source code. Other keys may be personal data. */
const FIELD_NAME = /^(?=.{1,24}$)[$_]?[A-Za-z][A-Za-z_-]*\d{0,2}$/
const MAX_SHOWN_KEYS = 4

/** Redacts a pointer for logs. The result is still valid in declarations, where `*` stands for any key. */
export const redactPointer = (pointer: string): string =>
  pointer
    .split('/', 1 + MAX_SHOWN_KEYS)
    .map((key, depth) => (depth === 0 || FIELD_NAME.test(key) ? key : '*'))
    .join('/')

/** Returns a redacted pointer for advice. A declaration of `/*` would take every field out of the order of requests. */
export const toDeclare = (redacted: string): string => (redacted === '/*' ? '/<that field>' : redacted)
