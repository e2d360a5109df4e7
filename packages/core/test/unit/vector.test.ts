/** Version vectors, and the position from which a peer resumes a feed. */
import { type Ancestor, heldThrough, raiseEntry, resumeFrom } from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'

describe('version vectors', () => {
  test('a version vector only ever raises its entries, and lists the least recently raised one first', () => {
    const vector = new Map<string, number>()
    const moves: readonly (readonly [feed: string, through: number, moved: boolean, order: string])[] = [
      ['a', 0, false, ''],
      ['a', 3, true, 'a'],
      ['b', 1, true, 'a b'],
      ['a', 3, false, 'a b'],
      ['a', 2, false, 'a b'],
      ['a', 4, true, 'b a'],
      ['c', 1, true, 'b a c'],
      ['b', 2, true, 'a c b'],
    ]
    for (const [feed, through, moved, order] of moves) {
      const before = heldThrough(vector, feed)
      expect(raiseEntry(vector, feed, through)).toBe(moved)
      expect(heldThrough(vector, feed)).toBe(Math.max(before, through))
      expect([...vector.keys()].join(' ')).toBe(order)
    }
    expect(heldThrough(vector, 'unknown')).toBe(0)
  })

  /**
   * A store that was opened three times, as `x`, `y` and now `z`. It still held x up to 10, and y, which continued from
   * 10, up to 25.
   */
  const lineage: readonly Ancestor[] = [
    { feed: 'x', through: 10 },
    { feed: 'y', through: 25 },
  ]
  test.each<[held: Record<string, number>, from: number, why: string]>([
    [{}, 0, 'nothing is held'],
    [{ other: 99 }, 0, 'other feeds are ignored'],
    [{ z: 30 }, 30, 'the present feed is held'],
    [{ x: 4 }, 4, 'a part of an ancestor is held'],
    [{ x: 10 }, 10, 'all of an ancestor that was left is held'],
    [{ x: 14 }, 10, 'the store has reused the numbers that it lost'],
    [{ y: 20 }, 20, 'a part of the next one'],
    [{ x: 14, y: 20 }, 20, 'the latest of the ancestors counts'],
    [{ x: 14, y: 99 }, 25, 'an ancestor counts only up to where the store left it'],
    [{ x: 10, y: 25, z: 26 }, 26, 'the present feed goes on from there'],
    [{ y: 25, z: 3 }, 25, 'an ancestor can be held further than the present feed'],
  ])('a peer resumes at the last position that it shares with this store: %j resumes at %d (%s)', (held, from) => {
    expect(resumeFrom(new Map(Object.entries(held)), 'z', lineage)).toBe(from)
  })
})
