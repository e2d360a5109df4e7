/** The two state machines that decide whether a shard has caught up. Each story lists events, and the state after each. */
import { describe, expect, it } from 'vitest'
import { awaitedIn, firstPhase, nextPhase, type Phase, type PhaseEvent } from '../../src/peering/sync/phase.js'
import {
  absentFrom,
  isOutOfReach,
  nextSyncState,
  type SyncEvent,
  type SyncState,
} from '../../src/peering/sync/sync-state.js'

const TIMEOUT = 5
const stepsOf = (story: string) => story.split('; ').map((step) => step.split(': ') as [string, string])

describe('[CATCH-4] the sync state with a peer, which decides if calls must ask it,', () => {
  it.each([
    ['is in sync after a catch-up', '1 linked: behind; 2 reached: level; 99 tick: level'],
    ['is alone after the timeout', '4 tick: expected; 5 tick: alone absent unasked; 6 linked: behind'],
    ['expects a lost link back', '1 linked: behind; 1 reached: level; 9 lost: expected; 13 tick: expected'],
    ['waits while there is progress', '1 linked: behind; 5 progressed: behind; 9 progressed: behind; 13 tick: behind'],
    ['still asks a stalled peer', '1 linked: behind; 6 tick: behind absent; 7 progressed: behind'],
    ['gives no new time to each link', '1 linked: behind; 3 lost: expected; 4 linked: behind; 6 tick: behind absent'],
    [
      'asks nothing on the next link of a stall, until that carries commits',
      '1 linked: behind; 6 lost: expected absent unasked; 7 linked: behind absent unasked; 8 progressed: behind',
    ],
    [
      'forgets a stall after a time without links',
      '1 linked: behind; 6 lost: expected absent unasked; 11 tick: alone absent unasked; 12 linked: behind',
    ],
    ['does not count a pause', '61 paused: expected; 64 tick: expected; 65 tick: alone absent unasked'],
  ])('%s', (_title, story) => {
    let state: SyncState = { name: 'expected', until: TIMEOUT }
    for (const [step, expected] of stepsOf(story)) {
      const [time, name] = step.split(' ')
      const now = Number(time)
      state = nextSyncState(state, { name, ms: 60 } as SyncEvent, now, TIMEOUT)
      const words = [state.name, absentFrom(state) <= now && 'absent', isOutOfReach(state, now) && 'unasked']
      expect(words.filter(Boolean).join(' '), step).toBe(expected)
    }
  })
})

describe('the phase of a shard', () => {
  it.each<[string, Phase['name'], string]>([
    ['serves once each peer is in sync or absent', 'starting', 'reached us: starting ap; absent ap: serving'],
    ['awaits an absent peer only once', 'starting', 'absent us: starting ap; linked us: starting ap'],
    ['awaits no peer once it serves', 'serving', 'linked us: serving; added sa: serving; absent us: serving'],
    [
      'fills without a time limit, and only from a peer that has more',
      'serving',
      'announced us: filling us; absent us: filling us; reached ap: filling us; reached us: serving',
    ],
    ['continues an interrupted initial sync from any peer', 'filling', 'absent us: filling us ap; reached ap: serving'],
    ['goes on with its start after the initial sync', 'filling', 'reached ap: starting us'],
    ['gives up the sessions of a removed peer', 'serving', 'announced us: filling us; removed us: serving'],
    ['does not fill in a region that is filled', 'serving', 'announced us: filling us; filled: serving'],
    [
      'needs every peer after a restore',
      'restored',
      'reached us: restored ap; absent ap: restored ap; filled: restored ap; removed ap: serving',
    ],
    [
      'stays restored without peers',
      'restored',
      'removed us: restored ap; removed ap last: restored; added sa: restored sa; reached sa: serving',
    ],
  ])('%s', (_title, first, story) => {
    let phase = firstPhase(first, ['us', 'ap'])
    for (const [step, expected] of stepsOf(story)) {
      const [name, peer, last] = step.split(' ')
      phase = nextPhase(phase, { name, peer, wasLast: last !== undefined } as PhaseEvent)
      expect([phase.name, ...new Set(awaitedIn(phase))].join(' '), step).toBe(expected)
    }
  })
})
