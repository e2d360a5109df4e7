/** The bounds of the memory by which an owner orders overlapping requests. */
import { DEFAULT_LIMITS, type Decision, UNCHANGED } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { RecentCommits } from '../../src/journal/recent-commits.js'

const saveOf = (field: string): Decision => ({
  ...UNCHANGED,
  save: { reads: [], writes: [field], replaced: [], prevails: false, isPageView: false, follows: undefined },
})

/** Returns whether a save is still known after this many commits of other sessions. */
const isKnownAfter = (count: number, fieldOf: (sequence: number) => string): boolean => {
  const commits = new RecentCommits(1, DEFAULT_LIMITS.maxOrderedCommits)
  commits.add(2, 1, saveOf('cart'))
  for (let sequence = 3; sequence < 3 + count; sequence++) commits.add(sequence, 0, saveOf(fieldOf(sequence)))
  return commits.between(1, 2).isComplete
}

it('an owner remembers five minutes at 1,000 commits a second, of an app with a thousand kinds of saves', () => {
  expect([299_999, 300_000].map((count) => isKnownAfter(count, (at) => `field ${at % 1_000}`))).toEqual([true, false])
})

it('an owner remembers fewer commits if the names of their fields are all different', () => {
  expect([10_000, 13_000].map((count) => isKnownAfter(count, (at) => `${at}`.padEnd(200)))).toEqual([true, false])
})

it('forgotten saves give their room back', () => {
  const commits = new RecentCommits(0, 100)
  for (let sequence = 1; sequence <= 10_000; sequence++)
    commits.add(sequence, sequence - 1, saveOf(`${sequence >> 1}`.padEnd(1_000)))
  expect([9_900, 9_899].map((read) => commits.between(read, 10_000).isComplete)).toEqual([true, false])
})

it('the commits of a session leave out renewals and other sessions, and are incomplete before this run', () => {
  const commits = new RecentCommits(10, 100)
  commits.add(11, 7, UNCHANGED)
  commits.add(12, 0, saveOf('theme'))
  commits.add(13, 11, { ...UNCHANGED, item: { type: 'lease' } as never })
  expect(commits.between(7, 13)).toEqual({ commits: [{ sequence: 11, kind: 'other', request: 0 }], isComplete: true })
  expect(commits.between(5, 13).isComplete).toBe(false)
})
