/** The bounds of the memory by which an owner orders overlapping requests. */
import { type Decision, UNCHANGED } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { RecentCommits } from '../../src/journal/recent-commits.js'

const saveOf = (field: string): Decision => ({
  ...UNCHANGED,
  save: { reads: [], writes: [field], replaced: [], prevails: false, follows: undefined },
})

/** Returns whether a save is still known after this many commits of other sessions. */
const isKnownAfter = (count: number, fieldOf: (sequence: number) => string): boolean => {
  const commits = new RecentCommits(1)
  commits.add(2, 1, saveOf('cart'))
  for (let sequence = 3; sequence < 3 + count; sequence++) commits.add(sequence, 0, saveOf(fieldOf(sequence)))
  return commits.between(1, 2).isComplete
}

it('an owner remembers 16,384 commits, and fewer if the names of their fields are all different', () => {
  expect([16_383, 16_384].map((count) => isKnownAfter(count, () => 'theme'))).toEqual([true, false])
  expect([10_000, 13_000].map((count) => isKnownAfter(count, (at) => `${at}`.padEnd(200)))).toEqual([true, false])
})

it('the commits of a session leave out renewals and other sessions, and are incomplete before this run', () => {
  const commits = new RecentCommits(10)
  commits.add(11, 7, UNCHANGED)
  commits.add(12, 0, saveOf('theme'))
  commits.add(13, 11, { ...UNCHANGED, item: { type: 'lease' } as never })
  expect(commits.between(7, 13)).toEqual({ commits: [{ sequence: 11, kind: 'other', request: 0 }], isComplete: true })
  expect(commits.between(5, 13).isComplete).toBe(false)
})
