/**
 * Positions are the strings by which the elements of a list are sorted. A new one can be made between two others
 * (fractional indexing), so an insertion rarely has to touch its neighbours.
 *
 * A new position is `prefix + tag + index`. The prefix sorts into the gap, the tag differs between writes so that
 * concurrent insertions do not interleave, and the index numbers the elements of one insertion.
 */

/** In the order of their code points. */
const DIGITS = '-0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz'
const BASE = DIGITS.length

/** A position's first digits, its head, count up for appends and down for prepends, so a queue keeps short ones. */
const HEAD_DIGITS = 4
const HEAD_COUNT = BASE ** HEAD_DIGITS
const TAG_DIGITS = 4

/** A gap that needs a longer prefix counts as full. The neighbours are then repositioned until a short prefix fits. */
const MAX_PREFIX_DIGITS = 32
const SHORT_PREFIX_DIGITS = 12

const encodeDigits = (number: number, count: number): string => {
  let text = ''
  for (let rest = number; text.length < count; rest = Math.floor(rest / BASE)) text = DIGITS[rest % BASE] + text
  return text
}

const digitAt = (position: string, at: number): number => (at < position.length ? DIGITS.indexOf(position[at]!) : -1)

const headOf = (position: string): number => {
  let head = 0
  for (let at = 0; at < HEAD_DIGITS; at++) head = head * BASE + Math.max(0, digitAt(position, at))
  return head
}

/** The position of an element of an array that becomes a list. */
export const initialPosition = (index: number): string => encodeDigits(HEAD_COUNT / 2 + index, HEAD_DIGITS)

/** Returns a prefix that sorts between two positions with any suffix, or undefined if the gap is full. */
const prefixBetween = (left: string | undefined, right: string | undefined): string | undefined => {
  if (left === undefined || right === undefined) {
    const head = left !== undefined ? headOf(left) + 1 : right !== undefined ? headOf(right) - 1 : HEAD_COUNT / 2
    if (head >= 0 && head < HEAD_COUNT) return encodeDigits(head, HEAD_DIGITS)
  }
  // Copy digits from `left` until there is room for a digit between the two positions.
  let prefix = ''
  for (let upperBound = right; prefix.length < MAX_PREFIX_DIGITS;) {
    const low = digitAt(left ?? '', prefix.length)
    const high = upperBound === undefined ? BASE : digitAt(upperBound, prefix.length)
    if (high < low || high < 0) return undefined
    if (high - low > 1) return prefix + DIGITS[(low + high) >> 1]
    prefix += DIGITS[Math.max(low, 0)]
    // The prefix already sorts before `right`, so `right` does not limit the remaining digits.
    if (low >= 0 && low < high) upperBound = undefined
  }
  return undefined
}

/**
 * Assigns a position to each element that has none, and repositions its neighbours if the gap is full.
 * @param existing the positions of all elements in their new order; undefined for new and moved ones
 * @param seed a random number that is not negative, different for each write
 */
export const fillPositions = (existing: readonly (string | undefined)[], seed: number): string[] => {
  const positions = [...existing]
  const tag = encodeDigits(seed, TAG_DIGITS)
  for (let to = 0; to < positions.length; to++) {
    if (positions[to] !== undefined) continue
    let from = to
    let prefix: string | undefined
    // `from`..`to` is a run without positions. Widen it by 1, 2, 4, … neighbours until its gap has room.
    for (let radius = 0; prefix === undefined; radius = 2 * radius || 1) {
      from = Math.max(0, from - radius)
      to = Math.min(positions.length, to + radius)
      while (to < positions.length && positions[to] === undefined) to++
      prefix = prefixBetween(positions[from - 1], positions[to])
      if (radius > 0 && prefix !== undefined && prefix.length > SHORT_PREFIX_DIGITS) prefix = undefined
    }
    let width = 0
    while (BASE ** width < to - from) width++
    for (let at = from; at < to; at++) positions[at] = prefix + tag + encodeDigits(at - from, width)
  }
  return positions as string[]
}
