/** The stored JSON of a shard's handoff state, which other versions read and write. */
import { expect, it } from 'vitest'
import { decodeHandoffState, encodeHandoffState } from '../../src/peering/sync/handoff-state.js'

it('[UPGRADE-1] a handoff state keeps its stored names', () => {
  const stored =
    '[1,{"madeAt":5,"waitedMs":[],"phase":{"name":"serving","awaited":[],"owed":[]},"past":"filled","seenRunning":["us"],"levelWith":["us"],"standings":[["us",{"name":"alone"}]]}]'
  const state = decodeHandoffState(stored)!
  expect(state).toMatchObject({ inSyncWith: ['us'], syncStates: [['us', { name: 'alone' }]] })
  expect(encodeHandoffState(state)).toBe(stored)
})
