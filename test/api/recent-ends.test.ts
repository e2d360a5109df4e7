/** `recentEnds`, from which a process learns of the sessions that have ended. */
import { MAX_RECENT_ENDS } from '@sojourn/core/internal'
import { afterEach, describe, expect, it } from 'vitest'
import { closeOpened, open } from '#support/regions/replica.js'

afterEach(closeOpened)

describe('recentEnds', () => {
  it('recentEnds lists the sessions that ended since the given positions, and returns no list for an unknown one', async () => {
    const eu = await open()
    const first = await eu.recentEnds()
    expect(first.handles).toBeUndefined()
    const made = await Promise.all(Array.from({ length: 9 }, () => eu.create({})))
    for (const { id } of made.slice(1)) await eu.end(id)
    const second = await eu.recentEnds({ since: first.positions })
    expect(new Set(second.handles)).toEqual(new Set(made.slice(1).map(({ handle }) => handle)))
    expect(await eu.recentEnds({ since: second.positions })).toEqual({ positions: second.positions, handles: [] })
    for (const count of ['-1', '0.5', 'x', String(MAX_RECENT_ENDS)]) {
      const since = first.positions.map((position) => position.replace(/\d+$/, count))
      expect((await eu.recentEnds({ since })).handles).toBeUndefined()
    }
    expect((await (await open()).recentEnds({ since: first.positions })).handles).toBeUndefined()
  })
})
