/** How the benchmarks judge other active-active stores. */
import { describe, expect, it } from 'vitest'
import { damageOf, FIRST_CHANGE, SECOND_CHANGE } from '../../../bench/src/partition.js'
import { decodeFields, encodeFields } from '../../../bench/src/session-table.js'
import { isLevel } from '../../../bench/src/turns.js'

describe('[BENCH-2] the partition of the benchmarks', () => {
  const merged = { ...FIRST_CHANGE, ...SECOND_CHANGE }
  const gone = [undefined, undefined, undefined]
  const flawless = {
    changed: [[merged, merged, { ...SECOND_CHANGE, ...FIRST_CHANGE }]],
    conflicting: [[FIRST_CHANGE, FIRST_CHANGE, FIRST_CHANGE]],
    ended: [gone],
    endedAndChanged: [gone],
  }

  it.each([
    ['a store that keeps everything', {}, [0, 0, 0, 0]],
    ['a field that all regions lose', { changed: [[SECOND_CHANGE, SECOND_CHANGE, SECOND_CHANGE]] }, [100, 0, 0, 0]],
    ['a session that one region loses', { changed: [[merged, merged, undefined]] }, [100, 0, 0, 25]],
    ['a logout that one region undoes', { ended: [[undefined, undefined, merged]] }, [0, 100, 0, 25]],
    ['a write that revives a session everywhere', { endedAndChanged: [[merged, merged, merged]] }, [0, 0, 100, 0]],
    ['a conflict with two winners', { conflicting: [[FIRST_CHANGE, { theme: 'other' }, FIRST_CHANGE]] }, [0, 0, 0, 25]],
  ])('the partition counts lost fields, undone logouts and regions that differ: %s', (_, cases, percentages) =>
    expect(Object.values(damageOf({ ...flawless, ...cases }))).toEqual(percentages),
  )

  it('a store by field keeps a logout if a later write leaves only a field without a user', () => {
    expect(decodeFields({ ...encodeFields(SECOND_CHANGE), user: null })).toBeUndefined()
    expect(decodeFields(encodeFields({ user: 'u-1', roles: ['customer'] }))).toEqual({
      user: 'u-1',
      roles: ['customer'],
    })
  })
})

describe('[BENCH-2] the warm-up of the benchmarks', () => {
  it.each([
    [[100, 100, 100, 100, 100], false],
    [[100, 104, 108, 112, 116, 120], false],
    [[100, 100, 100, 130, 130, 90], false],
    [[10, 50, 100, 90, 110, 105, 95, 108], true],
  ])('a rate is level only when three passes are no faster than the three before: %j is %s', (rates, expected) =>
    expect(isLevel(rates)).toBe(expected),
  )
})
