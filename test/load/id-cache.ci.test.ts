/** The memory that the cache of hashed ids keeps alive. */
import { newSessionId, systemClock, systemRandom } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { heldBytes } from '#support/heap.js'
import { hashId, IdCache } from '../../packages/replica/src/calls/commits.js'

describe('IdCache', () => {
  it('the id cache does not retain the header string that an id was sliced from', async () => {
    const headerBytes = 256 * 1024
    const ids = new IdCache(800, systemClock)
    const made = Array.from({ length: 500 }, () => newSessionId(systemRandom))
    const cut = (id: string) => id.padEnd(headerBytes).slice(0, id.length)
    const before = await heldBytes()
    for (const id of made) ids.add(cut(id), hashId(id))
    for (const id of made.slice(0, 250)) ids.get(cut(id))
    expect((await heldBytes()) - before).toBeLessThan(100 * headerBytes)
    expect(ids.get(made[0]!)).toBeDefined()
  })
})
