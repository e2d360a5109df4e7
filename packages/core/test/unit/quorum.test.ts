/** How many regions a consistency level needs, and when a quorum is met. */
import {
  type Level,
  quorumUnmet,
  regionsNeeded,
  startTally,
  verdictOf,
  withAnswer,
  withFailure,
} from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'
import type { QuorumVerdict } from '../../src/api/consistency.js'

describe('consistency levels', () => {
  test.each<[Level, number, number]>([
    ['local', 1, 1],
    ['local', 5, 1],
    ['majority', 1, 1],
    ['majority', 2, 2],
    ['majority', 3, 2],
    ['majority', 4, 3],
    ['majority', 5, 3],
    ['all', 1, 1],
    ['all', 4, 4],
    [1, 3, 1],
    [3, 3, 3],
  ])('[QUO-1] the consistency level %j in a cluster of %d regions needs %d of them', (level, members, need) => {
    expect(regionsNeeded(level, members, 'write')).toBe(need)
  })

  test.each([[0], [4], [-1], [1.5], [Number.NaN], ['quorum'], ['2'], [null], [undefined], [{}]])(
    '[QUO-1] a consistency level that is invalid for 3 regions is refused with INVALID_OPTION: %j',
    (level) => {
      expect(() => regionsNeeded(level as Level, 3, 'write')).toThrow(
        expect.objectContaining({ code: 'INVALID_OPTION', option: 'write' }),
      )
    },
  )

  test('[QUO-1] any two majorities of regions overlap', () => {
    for (let members = 1; members <= 50; members++)
      expect(2 * regionsNeeded('majority', members, 'write')).toBeGreaterThan(members)
  })
})

describe('counting answers', () => {
  /** `+b`: region b has answered. `-b`: it will not answer. */
  test.each<[need: number, members: number, events: string, after: QuorumVerdict]>([
    [1, 3, '', 'met'],
    [2, 3, '', 'open'],
    [2, 3, '+b', 'met'],
    [2, 3, '-b', 'open'],
    [2, 3, '-b +c', 'met'],
    [2, 3, '-b -c', 'unmet'],
    [3, 3, '+b', 'open'],
    [3, 3, '-b', 'unmet'],
    [3, 3, '+b +c', 'met'],
    // Each region counts once, including this one.
    [3, 3, '+b +b', 'open'],
    [2, 3, '+a', 'open'],
    [2, 3, '-b -b', 'open'],
    // An answer stays valid, and replaces an earlier failure.
    [2, 3, '+b -b', 'met'],
    [2, 3, '-b +b', 'met'],
    [3, 3, '-b +b', 'open'],
    [2, 3, '-a -b', 'open'],
    [3, 5, '-b -c +d', 'open'],
    [3, 5, '-b -c -d', 'unmet'],
    [3, 5, '-b -c +d +e', 'met'],
  ])(
    '[QUO-1] a quorum stays open until enough regions have answered or too many have failed: %d of %d after "%s" is %s',
    (need, members, events, after) => {
      let tally = startTally(need, members, 'a')
      for (const event of events.split(' ').filter(Boolean)) {
        const before = structuredClone(tally)
        const next = (event[0] === '+' ? withAnswer : withFailure)(tally, event[1]!)
        expect(tally).toEqual(before)
        tally = next
      }
      expect(verdictOf(tally)).toBe(after)
    },
  )

  test('[QUO-1] a region whose own copy is corrupt does not count toward a quorum until the copy is repaired', () => {
    const asking = startTally(2, 3, 'a', true)
    expect(verdictOf(withAnswer(asking, 'b'))).toBe('open')
    expect(verdictOf(withFailure(asking, 'b'))).toBe('unmet')
    expect(withAnswer(withAnswer(asking, 'b'), 'c')).toMatchObject({ answered: ['b', 'c'], failed: ['a'] })
    expect(withAnswer(asking, 'a')).toEqual(startTally(2, 3, 'a'))
    expect(verdictOf(startTally(1, 3, 'a', true))).toBe('open')
  })

  test('[QUO-1] QUORUM_UNMET reports `mayHaveApplied` for a write, but not for a read', () => {
    const tally = withAnswer(startTally(3, 4, 'a'), 'b')
    const details = { code: 'QUORUM_UNMET', need: 3, got: 2, regions: ['a', 'b'] }
    expect(quorumUnmet(tally, true)).toMatchObject({ ...details, mayHaveApplied: true })
    expect(quorumUnmet(tally, false)).toMatchObject({ ...details, mayHaveApplied: false })
  })
})
