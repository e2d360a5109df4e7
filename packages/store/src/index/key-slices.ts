/**
 * Lists the keys of the index in order, in *slices* that share their first byte. A counting sort on that byte means
 * that only one slice at a time exists as strings.
 */
import type { SessionKey } from '@sojourn/core/internal'
import type { Columns } from './columns.js'
import { KEY_WORDS, keyOfWords } from './key-table.js'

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
  const [from, to] = slice === undefined ? [0, 256] : [slice, slice + 1]
  const ends = new Uint32Array(257)
  for (let slot = 0; slot < slotCount; slot++) if (flags[slot] !== 0) ends[(allWords[slot * KEY_WORDS]! >>> 24) + 1]!++
  for (let byte = 1; byte <= 256; byte++) ends[byte]! += ends[byte - 1]!
  const base = ends[from]!
  // Copies the keys, because a slot may be reused before it is reached.
  const words = new Uint32Array((ends[to]! - base) * KEY_WORDS)
  const nextPositions = ends.slice()
  for (let slot = 0; slot < slotCount; slot++) {
    const at = slot * KEY_WORDS
    const byte = allWords[at]! >>> 24
    if (flags[slot] === 0 || byte < from || byte >= to) continue
    // Copied word by word, because a view per key takes five times as long.
    const offset = (nextPositions[byte]!++ - base) * KEY_WORDS
    for (let word = 0; word < KEY_WORDS; word++) words[offset + word] = allWords[at + word]!
  }
  for (let byte = from; byte < to; byte++) {
    const keys: SessionKey[] = []
    for (let position = ends[byte]! - base; position < ends[byte + 1]! - base; position++)
      keys.push(keyOfWords(words, position * KEY_WORDS))
    if (keys.length > 0) yield keys.sort()
  }
}
