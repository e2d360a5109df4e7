/**
 * Validates the names of regions. The rules are strict because names become object keys and metric labels, and are
 * printed in logs and tables.
 */

export const MAX_REGION_BYTES = 64

/** Describes the allowed names, for error messages. */
export const REGION_NAMES = `a name of 1 to ${MAX_REGION_BYTES} bytes, such as eu, without control characters, and none that every JavaScript object has, such as constructor`

/**
 * Refuses names of inherited properties such as `toString`, control characters, which could manipulate terminals, and
 * lone surrogates, which cannot be sent.
 */
export const isRegionName = (name: string): boolean =>
  name.length > 0 &&
  Buffer.byteLength(name) <= MAX_REGION_BYTES &&
  !/[\p{Cc}\p{Cs}\u2028\u2029]/u.test(name) &&
  !(name in Object.prototype)
