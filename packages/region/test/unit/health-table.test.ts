/** The table by which a process is healthy. */
import { expect, it } from 'vitest'
import { type HealthFacts, unhealthyReasons } from '../../src/health/health-table.js'

const refusing = (code: string) => ({ state: 'down', lastError: { code } }) as never
const withLinks = (us: string, ap: string) => ({
  shards: { vector: { feed: 1 }, links: { us: refusing(us), ap: refusing(ap) } },
})

it.each<[string, HealthFacts]>([
  ['is stopping', { stopReason: 'it is stopping', isStorageAway: true }],
  ['has moved', { hasMovedAway: true }],
  ['was removed', { isRemoved: true }],
  ['all refuse it', withLinks('LINK_REGION', 'LINK_REGION')],
  ['does not answer', { isStorageAway: true, ownerFaults: ['a symptom'] }],
  ['even renewals and logouts', { isStorageBroken: true }],
  ['lacks the newest sessions of "us"', { pausedPeers: [{ byUs: ['ap', 'us'], byThem: ['ap'] }] }],
  ['cannot open', { openingError: new Error('a wrong key') }],
  ['cannot reach', { ownerFaults: ['cannot reach an owner'] }],
  ['clock is behind by 9 s', { shards: { clock: { isTrusted: false, offBy: -9_000 } } }],
  ['another process runs as this region', { peersOfClone: ['us'] }],
  ['catching up', { catchUpReasons: ['catching up with "us"'] }],
])('an unhealthy process gives one reason: %s', (text, facts) => {
  expect(unhealthyReasons(facts)).toEqual([expect.stringContaining(text)])
})

it.each<[string, HealthFacts]>([
  ['its peers refuse it for different reasons', withLinks('LINK_REGION', 'LINK_SECRET')],
  [
    'it is full, and so is its peer in another shard',
    {
      pausedPeers: [
        { byUs: ['us'], byThem: [] },
        { byUs: [], byThem: ['us'] },
      ],
    },
  ],
  ['its only peer disputes its clock', { shards: { clock: { isTrusted: false, isDisputed: true, offBy: 9_000 } } }],
])('[HEALTH-2] a process is healthy although %s', (_, facts) => {
  expect(unhealthyReasons(facts)).toEqual([])
})
