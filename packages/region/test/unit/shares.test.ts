/** The even division of shards between processes. */
import type { Member, Roster } from '@sojourn/core'
import { describe, expect, it } from 'vitest'
import { assignShards, hasSurplus, isBelowShare } from '../../src/shards/shares.js'

const members: Member[] = ['a', 'b', 'c'].map((id) => ({ id, address: id }))
/** @param owners an id for each shard, a dot for a free one */
const rosterOf = (owners: string): Roster => ({
  members,
  owners: [...owners].map((id) => members.find((member) => member.id === id)),
})

describe('[PROC-2] a process that divides shards evenly', () => {
  it('a process takes only those free shards that no other process takes', () => {
    const takes = (owners: string, former: readonly [number, string][] = []) => {
      const free = [...owners].flatMap((owner, shard) => (owner === '.' ? shard : []))
      const assigned = assignShards(free, rosterOf(owners), new Map(former))
      return members.map(({ id }) => free.filter((shard) => assigned.get(shard) === id))
    }
    expect(takes('........')).toEqual([
      [0, 3, 6],
      [1, 4, 7],
      [2, 5],
    ])
    expect(takes('aab.')).toEqual([[], [], [3]])
    expect(takes('....bbbb')).toEqual([[0, 2], [], [1, 3]])
    // The former owner closes, although it is still a member.
    expect(
      takes(
        '..bc',
        [0, 1].map((shard) => [shard, 'a']),
      ),
    ).toEqual([[], [0], [1]])
  })

  it('a process expects more shards while it has fewer than its fair share', () => {
    const expects = (owners: string) => members.map(({ id }) => isBelowShare(id, rosterOf(owners)))
    expect(expects('aaabbb')).toEqual([false, false, true])
    expect(expects('aaab')).toEqual([false, false, true])
    expect(expects('aa')).toEqual([false, false, false])
  })

  it('a process gives a shard away while another process has two fewer', () => {
    const gives = (owners: string) => members.map(({ id }) => hasSurplus(id, rosterOf(owners)))
    expect(gives('aabb')).toEqual([true, false, false])
    expect(gives('abbc')).toEqual([false, false, false])
    expect(gives('aaaaaaaa')).toEqual([true, false, false])
  })
})
