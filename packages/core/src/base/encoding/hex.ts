/** Fast conversions between lower-case hex and bytes, for the keys, actors and hashes that every commit handles. */

/** Returns the value of a lower-case hex digit. It avoids a branch, which the CPU would mispredict for hashes. */
export const nibble = (code: number): number => (code & 0x0f) + 9 * (code >> 6)

/** The number of hex digits in a 32-bit word. */
export const WORD_DIGITS = 8

/** Parses eight lower-case hex digits as a signed word. */
export const wordOf = (hex: string, at: number): number => {
  let word = 0
  for (let digit = at; digit < at + WORD_DIGITS; digit++) word = (word << 4) | nibble(hex.charCodeAt(digit))
  return word
}

/** Reads four bytes as a signed word, big endian. */
export const wordAt = (bytes: Uint8Array, at: number): number =>
  (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!

/** Reusable arrays for the character codes of hex strings, by their length in bytes. */
const hexCodes: number[][] = []
const HEX_DIGITS = Uint8Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0))

/** Formats a few bytes as lower-case hex, without allocating a `Buffer`. */
export const hexAt = (bytes: Uint8Array, at: number, count: number): string => {
  hexCodes[count] ??= Array.from({ length: 2 * count }, () => 0)
  const codes = hexCodes[count]
  for (let index = 0; index < count; index++) {
    const byte = bytes[at + index]!
    codes[2 * index] = HEX_DIGITS[byte >> 4]!
    codes[2 * index + 1] = HEX_DIGITS[byte & 0x0f]!
  }
  return String.fromCharCode.apply(undefined, codes)
}
