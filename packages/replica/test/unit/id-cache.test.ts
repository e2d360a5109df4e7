/** Tests the cache of hashed ids. A cached id is still checked against the record on every call. */
import { newSessionId, systemClock, systemRandom } from '@sojourn/core/internal'
import { afterEach, describe, expect, it } from 'vitest'
import { closeOpened, HOUR, openStepped, refuses } from '#support/regions/replica.js'
import { hashId, IdCache } from '../../src/calls/commits.js'

afterEach(closeOpened)

describe('IdCache', () => {
  it('the id cache is bounded, and keeps the most recently used ids', () => {
    const ids = new IdCache(8, systemClock)
    const made = Array.from({ length: 40 }, () => newSessionId(systemRandom))
    for (const id of made) {
      ids.add(id, hashId(id))
      expect(ids.get(made[0]!)).toEqual(hashId(made[0]!))
    }
    const known = made.filter((id) => ids.get(id) !== undefined)
    expect(known.length).toBeLessThanOrEqual(8)
    expect(known).toContain(made.at(-1))
    const long = 'x'.repeat(500)
    ids.add(long, hashId(long))
    expect(ids.get(long)).toBeUndefined()
    expect(ids.resolve(long)).toEqual(hashId(long))
  })

  it('[END-1] a cached id does not open a session that has ended, expired or been rotated', async () => {
    const [replica, clock] = await openStepped()
    const create = async (): Promise<string> => {
      const { id } = await replica.create({ n: 1 })
      // The second read uses the cached id.
      for (let read = 0; read < 2; read++) expect((await replica.get(id))?.data).toEqual({ n: 1 })
      return id
    }
    const [ended, rotated, expired] = [await create(), await create(), await create()]
    await replica.end(ended)
    const next = await replica.rotate(rotated)
    for (const id of [ended, rotated]) {
      expect(await replica.get(id)).toBeUndefined()
      expect(await replica.touch(id)).toBeUndefined()
      await refuses(replica.update(id, { n: 2 }), 'SESSION_NOT_FOUND')
    }
    expect((await replica.get(next.id))?.data).toEqual({ n: 1 })
    clock.advance(24 * HOUR)
    expect(await replica.get(expired)).toBeUndefined()
  })

  it('[END-1] a cached id that was rotated works only until its grace period ends, even if the session changes', async () => {
    const [replica, clock] = await openStepped()
    for (const isChanged of [false, true]) {
      const { id } = await replica.create({ n: 1 })
      await replica.get(id)
      await replica.update(id, { n: 2 })
      const next = await replica.rotate(id, { grace: 5_000 })
      for (const shown of [next.id, id, id]) expect(await replica.get(shown)).toBeDefined()
      if (isChanged) await replica.update(id, { n: 3 })
      clock.advance(5_000)
      expect(await replica.get(id)).toBeUndefined()
    }
  })

  it('an id that differs from a cached one only in its secret does not open the session', async () => {
    const [replica] = await openStepped()
    const { id } = await replica.create({ n: 1 })
    const forged = id.slice(0, 23) + 'A'.repeat(22)
    for (const shown of [id, id, forged, forged, id])
      expect((await replica.get(shown))?.id).toBe(shown === id ? id : undefined)
  })
})
