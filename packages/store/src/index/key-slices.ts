/**
 * Lists the keys of the index in order, in *slices* that share their first byte. A counting sort on that byte groups
 * the keys in binary form, so that only one slice at a time has to be converted to strings and sorted.
 */
import type { SessionKey } from '@sojourn/core/internal'
import { type Columns, KEY_WORDS, keyOfWords } from './slots.js'

/**
 * Yields the keys that exist when the iteration starts, one sorted slice at a time.
 * @param slotCount the first slot that was never used
 * @param slice restricts the result to keys with this first byte
 */
export const keysInOrder = function* (
  { flags, words: allWords }: Columns,
  slotCount: number,
  slice: number | undefined,
): Iterable<readonly SessionKey[]> {
  const [firstByte, endByte] = slice === undefined ? [0, 256] : [slice, slice + 1]
  // Count the used slots by first byte, and sum up, so that `sliceStarts[byte]` is the number of keys below that byte.
  const sliceStarts = new Uint32Array(257)
  for (let slot = 0; slot < slotCount; slot++)
    if (flags[slot] !== 0) sliceStarts[(allWords[slot * KEY_WORDS]! >>> 24) + 1]!++
  for (let byte = 1; byte <= 256; byte++) sliceStarts[byte]! += sliceStarts[byte - 1]!
  const base = sliceStarts[firstByte]!
  // Copy the keys now, because a slot may be reused before its slice is yielded.
  const words = new Uint32Array((sliceStarts[endByte]! - base) * KEY_WORDS)
  const nextPositions = sliceStarts.slice()
  for (let slot = 0; slot < slotCount; slot++) {
    const sourceOffset = slot * KEY_WORDS
    const byte = allWords[sourceOffset]! >>> 24
    if (flags[slot] === 0 || byte < firstByte || byte >= endByte) continue
    // Copied word by word, because a view per key takes five times as long.
    const targetOffset = (nextPositions[byte]!++ - base) * KEY_WORDS
    for (let word = 0; word < KEY_WORDS; word++) words[targetOffset + word] = allWords[sourceOffset + word]!
  }
  for (let byte = firstByte; byte < endByte; byte++) {
    const keys: SessionKey[] = []
    for (let position = sliceStarts[byte]! - base; position < sliceStarts[byte + 1]! - base; position++)
      keys.push(keyOfWords(words, position * KEY_WORDS))
    if (keys.length > 0) yield keys.sort()
  }
}
