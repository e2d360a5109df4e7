/** The status of a region, merged from those of its shards. */
import { conditionOf, type LinkStatus } from '@sojourn/wire'
import { expect, test } from 'vitest'
import { endedSessionsOf, joinStatuses } from '../../src/admin/joined-status.js'

test("the merged status counts a subject's cutoff once, although every shard stores it", () => {
  const shard = (ended: number) => ({ ...joinStatuses('eu', []), tombstones: ended + 4, cutoffs: 4 })
  const processes = [joinStatuses('eu', [shard(1), shard(2), shard(0)]), joinStatuses('eu', [shard(3), shard(14)])]
  expect(processes.map(endedSessionsOf)).toEqual([3, 17])
  expect(joinStatuses('eu', processes)).toMatchObject({ tombstones: 24, cutoffs: 4 })
})

test.each([
  ['relayed', { state: 'live' }, { state: 'relayed', via: 'ap' }],
  ['relayed', { state: 'live' }, { state: 'down', via: 'ap' }],
  ['down', { state: 'relayed', via: 'ap' }, { state: 'down' }],
  ['stalled', { state: 'lagging', standing: 'behind' }, { state: 'lagging', standing: 'alone' }],
])('the merged link is %s if its shards report %o and %o', (condition, ...links) => {
  const shards = links.map((us) => ({ ...joinStatuses('eu', []), links: { us: us as LinkStatus } }))
  expect(conditionOf(joinStatuses('eu', shards).links.us!)).toBe(condition)
})

test('the merged link is down if a shard lacks the peer', () => {
  const lacking = joinStatuses('eu', [])
  const linked = { ...lacking, links: { us: { state: 'live' } as LinkStatus } }
  expect(conditionOf(joinStatuses('eu', [linked, lacking]).links.us!)).toBe('down')
})
