/**
 * Seeded bugs in arrays, in the order of writes, and in the switch of storage formats. Each is a deliberate edit of the
 * compiled code, which the simulator must detect (see bugs/mutations.ts).
 */
import { mutation, type SeededBug } from '../bugs/mutations.js'

export const ARRAY_MUTATIONS: readonly SeededBug[] = [
  mutation(
    'arrays-stay-whole',
    'a region writes the earlier format after the switch',
    'replica/dist/calls/changes.js',
    'FORMATS.newest ? 2 : 1',
    'FORMATS.newest ? 1 : 1',
    100,
  ),
  mutation(
    'positions-without-a-tag',
    'the elements of concurrent writes sort between each other',
    'core/dist/document/arrays/position.js',
    'prefix + tag + encodeDigits(',
    'prefix + encodeDigits(',
    300,
  ),
  mutation(
    'elements-by-index',
    'a slow request edits the elements that now have the places of those that it read',
    'core/dist/document/arrays/list-order.js',
    'if (!Array.isArray(was))',
    'if (Array.isArray(was)) return was.map((_, index) => current[index]); else',
    300,
  ),
  mutation(
    'one-id-for-all-values',
    'different elements that regions add concurrently count as one',
    'core/dist/document/arrays/list-order.js',
    'Number.parseInt(hash.slice(0, 11), 16)',
    '2 ** 40',
    300,
  ),
  mutation(
    'highest-id-wins',
    'of concurrent writes, the one with the highest operation id wins',
    'core/dist/document/live.js',
    'a.time - b.time || (',
    'compareOpIds(a, b) || (',
    300,
  ),
  mutation(
    'switch-without-the-peers',
    'a region switches its format although a peer holds it back',
    'replica/dist/peering/format-gate.js',
    'this.#obstacles.length === 0',
    '!this.#ownObstacle',
    100,
  ),
]
