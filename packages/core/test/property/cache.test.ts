/** Property tests of the cache. */
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { runs } from '#support/runs.js'
import { type Bookmark, Cache } from '../../src/base/cache.js'

const key = fc.nat(12).map((n) => `k${n}`)
const step = fc.oneof(
  fc.record({ do: fc.constant('set' as const), key, size: fc.nat(60) }),
  fc.record({ do: fc.constant('get' as const), key }),
  fc.record({ do: fc.constant('delete' as const), key }),
)

/** A cache on a clock that advances by `stepMs` each time that it is read. */
const cacheOf = <V>(maxEntries: number, maxBytes: number, stepMs = 3_000) => {
  let now = 0
  return new Cache<V>({ maxEntries, maxBytes }, { monotonic: () => (now += stepMs) })
}

describe('the cache', () => {
  test('[BOUND-2] the cache returns the latest value of a key, and stays within its limits of entries and bytes', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 8 }),
        fc.integer({ min: 1, max: 200 }),
        fc.array(step),
        (most, bytes, all) => {
          const cache = cacheOf<{ size: number }>(most, bytes)
          const latest = new Map<string, { size: number }>()
          for (const one of all) {
            if (one.do === 'set') {
              const value = { size: one.size }
              cache.set(one.key, value, value.size)
              latest.set(one.key, value)
              // An entry that fits by itself is there right after.
              expect(cache.has(one.key)).toBe(one.size <= bytes)
            } else if (one.do === 'delete') {
              cache.delete(one.key)
              latest.delete(one.key)
            } else if (cache.has(one.key)) expect(cache.get(one.key)).toBe(latest.get(one.key))
            else expect(cache.get(one.key)).toBeUndefined()
            const kept = [...latest].filter(([name]) => cache.has(name))
            expect(cache.count).toBe(kept.length)
            expect(cache.bytes).toBe(kept.reduce((sum, [, { size }]) => sum + size, 0))
            expect(cache.count).toBeLessThanOrEqual(most)
            expect(cache.bytes).toBeLessThanOrEqual(bytes)
          }
        },
      ),
      { numRuns: runs(2_000) },
    )
  })

  test("[REC-2] bookmarks (lookup shortcuts) do not change the cache's results, or keep evicted values in memory", async () => {
    type Value = { size: number }
    const steps = fc.array(fc.tuple(step, fc.boolean()), { maxLength: 60, size: 'max' })
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 16 }), fc.integer({ min: 1, max: 500 }), steps, (most, bytes, all) => {
        const [plain, marked] = [cacheOf<Value>(most, bytes), cacheOf<Value>(most, bytes)]
        const bookmarks = new Map(all.map(([{ key }]): [string, Bookmark<Value>] => [key, { slot: undefined }]))
        for (const [one, isMarked] of all) {
          const bookmark = isMarked ? bookmarks.get(one.key) : undefined
          if (one.do === 'get') expect(marked.get(one.key, bookmark)).toBe(plain.get(one.key))
          else if (one.do === 'delete') for (const cache of [plain, marked]) cache.delete(one.key)
          else {
            plain.set(one.key, one, one.size)
            marked.set(one.key, one, one.size, bookmark)
          }
          expect([marked.count, marked.bytes]).toEqual([plain.count, plain.bytes])
          expect([...bookmarks].some(([name, { slot }]) => slot?.value && !marked.has(name))).toBe(false)
        }
      }),
      { numRuns: runs(500) },
    )
  })

  test('[BOUND-2] the cache keeps frequently used entries and evicts unused ones', () => {
    const cache = cacheOf<{ size: number }>(100, 1_000_000, 1_000)
    for (let n = 0; n < 10; n++) cache.set(`hot${n}`, { size: 1 })
    for (let n = 0; n < 1_000; n++) {
      for (const key of [n - 50, n]) cache.set(`cold${key}`, { size: 1 })
      for (let hot = 0; hot < 10; hot++) expect(cache.get(`hot${hot}`)).toBeDefined()
    }
    expect(cache.has('cold0')).toBe(false)
    expect(cache.has('cold999')).toBe(true)
    expect(cache.count).toBe(100)
  })

  test('a full cache replaces an entry only after ten seconds, and only for a key that comes back', () => {
    let now = 0
    const cache = new Cache<number>({ maxEntries: 100, maxBytes: Infinity }, { monotonic: () => now })
    const keptOf = (from: number, count: number) =>
      Array.from({ length: count }, (_, n) => `k${from + n}`).filter((name) => cache.has(name)).length
    const insert = (from: number, count: number, times: number) => {
      for (let n = 0; n < count * times; n++) cache.set(`k${from + (n % count)}`, n)
    }
    insert(0, 100, 1)
    insert(100, 60, 5)
    insert(200, 25, 1)
    expect([keptOf(0, 75), keptOf(200, 25)]).toEqual([75, 25])
    now = 10_000
    cache.get('k3')
    insert(1_000, 1_000, 1)
    // A few keys get in by a collision.
    expect(keptOf(0, 75)).toBeGreaterThan(55)
    expect(keptOf(1_975, 25)).toBe(25)
    insert(2_000, 60, 10)
    expect([keptOf(2_000, 60), cache.has('k3'), cache.count]).toEqual([60, true, 100])
  })

  test.each([2, 400, 2_000])('a new crowd that comes in a fixed order replaces the old one: %i', (size) => {
    let now = 0
    const cache = new Cache<number>({ maxEntries: size, maxBytes: Infinity }, { monotonic: () => now })
    const missesOf = (crowd: string) => {
      const keys = Array.from({ length: Math.ceil(0.95 * size) }, (_, n) => `${crowd}-${n}`)
      now += 5_000
      return keys.filter((key) => cache.get(key) === undefined && (cache.set(key, 0) ?? true)).length
    }
    for (const crowd of ['first', 'second', 'third']) {
      for (let round = 0; round < 12; round++) missesOf(crowd)
      expect(missesOf(crowd), crowd).toBe(0)
    }
  })
})
