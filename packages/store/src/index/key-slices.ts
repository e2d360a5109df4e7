/**
 * Lists the keys of the index in order, in *slices* that share their first byte. A counting sort on that byte means
 * that only one slice at a time exists as strings.
 */
import type { SessionKey } from '@sojourn/core/internal'
import type { Columns } from './columns.js'
import { KEY_WORDS, keyOfWords } from './key-table.js'

/**
 * Yields the keys that exist when the iteration starts, one sorted slice at a time.
 * @param unused the first slot that was never used
 * @param slice restricts the result to keys with this first byte
 */
export const keysInOrder = function* (
  { flags, words: all }: Columns,
  unused: number,
  slice: number | undefined,
): Iterable<readonly SessionKey[]> {
  const [from, to] = slice === undefined ? [0, 256] : [slice, slice + 1]
  const ends = new Uint32Array(257)
  for (let slot = 0; slot < unused; slot++) if (flags[slot] !== 0) ends[(all[slot * KEY_WORDS]! >>> 24) + 1]!++
  for (let byte = 1; byte <= 256; byte++) ends[byte]! += ends[byte - 1]!
  const base = ends[from]!
  // Copies the keys, because a slot may be reused before it is reached.
  const words = new Uint32Array((ends[to]! - base) * KEY_WORDS)
  const fill = ends.slice()
  for (let slot = 0; slot < unused; slot++) {
    const at = slot * KEY_WORDS
    const byte = all[at]! >>> 24
    if (flags[slot] === 0 || byte < from || byte >= to) continue
    // Copied word by word, because a view per key takes five times as long.
    const into = (fill[byte]!++ - base) * KEY_WORDS
    for (let word = 0; word < KEY_WORDS; word++) words[into + word] = all[at + word]!
  }
  for (let byte = from; byte < to; byte++) {
    const keys: SessionKey[] = []
    for (let position = ends[byte]! - base; position < ends[byte + 1]! - base; position++)
      keys.push(keyOfWords(words, position * KEY_WORDS))
    if (keys.length > 0) yield keys.sort()
  }
}
