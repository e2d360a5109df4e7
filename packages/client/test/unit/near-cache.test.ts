/** The near cache as a data structure: lookup, invalidation and eviction. */
import { sessionKey } from '@sojourn/core'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { runs } from '#support/runs.js'
import type { Channel } from '../../src/channel.js'
import { NearCache } from '../../src/near-cache.js'
import { SessionSnapshot } from '../../src/session-snapshot.js'

const snapshot = (bytes: number, opensUntil?: number) =>
  new SessionSnapshot({
    data: new Uint8Array(bytes),
    objects: [],
    createdAt: 0,
    expiresAt: 1_000,
    who: opensUntil === undefined ? {} : { opensUntil },
  })

const SERVER = {} as Channel
const at = (time: number) => () => time

/** Three sessions with three ids each. */
const IDS = ['a', 'b', 'c'].flatMap((locator) =>
  ['x', 'y', 'z'].map((secret) => `${locator.repeat(22)}.${secret.repeat(22)}`),
)

describe('the near cache', () => {
  it('the near cache returns each entry by its full id until it is invalidated or evicted', async () => {
    const step = fc.oneof(
      fc.record({ kind: fc.constant('set' as const), id: fc.nat(8), bytes: fc.nat(40) }),
      fc.record({ kind: fc.constant('get' as const), id: fc.nat(8), bytes: fc.constant(0) }),
      fc.record({ kind: fc.constant('delete' as const), id: fc.nat(8), bytes: fc.constant(0) }),
    )
    const bounds = fc.record({
      maxEntries: fc.integer({ min: 1, max: 9 }),
      maxBytes: fc.integer({ min: 40, max: 200 }),
    })
    await fc.assert(
      fc.property(bounds, fc.array(step, { maxLength: 60 }), ({ maxEntries, maxBytes }, steps) => {
        let now = 0
        const cache = new NearCache({ maxEntries, maxBytes }, { monotonic: () => (now += 4_000) })
        /** The expected entries. The cache chooses which to evict, but only beyond its limits, and never the new one. */
        const model = new Map<string, SessionSnapshot>()
        const bytes = () => [...model.values()].reduce((sum, each) => sum + each.size, 0)
        for (const { kind, id: place, bytes: size } of steps) {
          const id = IDS[place]!
          const known = model.get(id)
          if (kind === 'set') {
            const made = snapshot(size)
            cache.set(id, made, SERVER, true)
            model.set(id, made)
            const isOverLimit = model.size > maxEntries || bytes() > maxBytes
            for (const each of model.keys())
              if (isOverLimit && each !== id && !cache.get(each, true, at(0))) model.delete(each)
            expect(model.size <= maxEntries && bytes() <= maxBytes).toBe(true)
          } else if (kind === 'get') {
            expect(cache.get(id, true, at(0))).toBe(known)
          } else {
            cache.invalidate(sessionKey(id))
            for (const each of IDS) if (sessionKey(each) === sessionKey(id)) model.delete(each)
          }
          expect(cache.status).toMatchObject({ entries: model.size, bytes: bytes() })
        }
        for (const id of IDS) expect(cache.get(id, true, at(0))).toBe(model.get(id))
      }),
      { numRuns: runs(100) },
    )
  })

  it('the near cache serves an old id until its grace period ends, and the current id until the session expires', () => {
    const cache = new NearCache({ maxEntries: 9, maxBytes: 1_000 }, { monotonic: at(0) })
    const [old, now] = [snapshot(1, 500), snapshot(1)]
    cache.set(IDS[0]!, old, SERVER, true)
    cache.set(IDS[1]!, now, SERVER, true)
    expect([cache.get(IDS[0]!, true, at(499)), cache.get(IDS[0]!, true, at(500))]).toEqual([old, undefined])
    expect([cache.get(IDS[1]!, true, at(999)), cache.get(IDS[1]!, true, at(1_000))]).toEqual([now, undefined])
  })
})
