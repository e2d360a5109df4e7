/** The state machine of a shard, and a process's decisions to take or give shards. */
import type { Member } from '@sojourn/core'
import { describe, expect, it } from 'vitest'
import { ELSEWHERE, nextState, type ShardEvent, type ShardState } from '../../src/shards/shard-state.js'
import { assignShards, planHandovers, type RegionView } from '../../src/shards/shares.js'

/** `none`, `other` and `self` are rosters. `old` was asked for at the start, and `lapsed` after the lease had run out. */
const eventOf = (text: string, now: number): ShardEvent<string> => {
  const [name, ...flags] = text.split(' ')
  if (name === 'none' || name === 'other' || name === 'self')
    return {
      name: 'listed',
      owner: name,
      requestedAt: flags.includes('old') ? 0 : now,
      hadLeasesExpired: flags.includes('lapsed'),
    }
  return { name, own: 'replica', error: 'an error' } as ShardEvent<string>
}

/** The state after each event. The events are a millisecond apart. */
const transcript = (events: string): string => {
  let state: ShardState<string> = ELSEWHERE
  const lines = events.split(', ').map((text, now) => {
    state = nextState(state, eventOf(text, now), now)
    const failures = 'failure' in state && state.failure ? ` after ${state.failure.count}` : ''
    return `${state.name}${'isLost' in state && state.isLost ? ' lost' : ''}${failures}`
  })
  return lines.join(', ')
}

describe('[PROC-4] the state machine of a shard', () => {
  it.each([
    [
      'is taken and given away',
      'none, take, opened, self, give, closed',
      'free, opening, open, open, leaving, elsewhere',
    ],
    ['goes to a faster process', 'none, take, missed, other', 'free, opening, free, elsewhere'],
    [
      'counts failures to open it',
      'take, failed, take, failed',
      'opening, free after 1, opening after 1, free after 2',
    ],
    ['ignores a roster from before its lease', 'take, none, opened, none old', 'opening, opening, open, open'],
    ['is lost by a later roster', 'take, opened, other', 'opening, open, leaving lost'],
    ['is lost by any roster after a lapse', 'take, opened, none old lapsed', 'opening, open, leaving lost'],
    ['survives a lapse if the roster lists it', 'take, opened, self lapsed', 'opening, open, open'],
    ['takes no call if it was lost while opening', 'take, none lapsed, opened', 'opening, opening lost, leaving lost'],
    ['is paused and resumed', 'take, opened, pause, resume', 'opening, open, paused, open'],
    [
      'stays lost if it is resumed',
      'take, opened, pause, lose, resume',
      'opening, open, paused, leaving lost, leaving lost',
    ],
    ['can be lost while it leaves', 'take, opened, give, other', 'opening, open, leaving, leaving lost'],
  ])('a shard goes through the expected states when it %s', (_, events, states) =>
    expect(transcript(events)).toBe(states),
  )
})

describe('[PROC-2] a process that balances shards', () => {
  const [a, b] = ['a', 'b'].map((id): Member => ({ id, address: id }))
  const STATES: Record<string, ShardState<string>> = {
    '.': { name: 'free', since: 0, failure: undefined },
    '!': { name: 'free', since: 0, failure: { error: 'an error', count: 1 } },
    '+': { name: 'opening', since: 0, failure: undefined, isLost: false },
    a: { name: 'open', own: 'replica', openedAt: 0 },
    n: { name: 'open', own: '', openedAt: 5_000 },
    p: { name: 'paused', own: 'replica', openedAt: 0 },
    b: ELSEWHERE,
  }

  it.each<[string, string, Partial<RegionView>, number[], number[]]>([
    ['takes its share of the free shards', '....', {}, [0, 2], []],
    ['takes the others if they stay free', '....', { now: 250 }, [0, 1, 2, 3], []],
    ['opens four shards at a time', '+++.....', { now: 250 }, [3], []],
    ['leaves a shard to others after a failure', '!b', { now: 499 }, [], []],
    ['tries that shard again later', '!b', { now: 500 }, [0], []],
    ['gives one surplus shard away', 'aaaa', {}, [], [3]],
    ['keeps the shard that it has just opened', 'aaan', { now: 5_000 }, [], [2]],
    ['keeps its shards during a switch', 'pppp', {}, [], []],
    ['keeps its shards while they come back', 'aaaa', { wants: 'keep' }, [], []],
    ['gives four shards away at a time when it closes', '.apaaaab', { wants: 'none' }, [], [1, 2, 3, 4]],
  ])('a process that balances shards %s', (_, shards, outlook, take, give) => {
    const owners = [...shards].map((shard) => ({ a, p: a, n: a, b })[shard])
    const runners = { members: [a!, b!], owners }
    const states = [...shards].map((shard) => STATES[shard]!)
    const free = states.flatMap(({ name }, shard) => (name === 'free' ? shard : []))
    expect(
      planHandovers(states, {
        id: 'a',
        takers: runners,
        assigned: assignShards(free, runners, new Map()),
        wants: 'share',
        now: 0,
        ...outlook,
      }),
    ).toEqual({
      take,
      give,
    })
  })
})
