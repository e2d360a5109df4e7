/** Tests the table that decides where a process with `movedFrom` joins its region. */
import { describe, expect, it } from 'vitest'
import { chooseLocation, originStateOf, targetStateOf } from '../../src/moving/location-choice.js'

const departure = { attempt: 'a1', to: 'new', placeName: './new', shards: 4, isSplit: false }
const split = { ...departure, shards: 16, isSplit: true }
const reservation = { id: 'new', from: 'old', moves: 1 }

describe('the state of the target of a move', () => {
  it.each([
    ['cannot be read', undefined, 'unreachable'],
    ['does not exist', [], 'unreserved'],
    ['has no metadata', [{}], 'unreserved'],
    ['has a reservation', [{ reservation }], 'reserved'],
    ['has recorded the switch', [{ reservation, arrivedBy: departure }], 'arrived'],
    ['was split after the switch', [{ arrivedBy: departure, departure: split }, { arrivedBy: split }], 'arrived'],
    ['was split, but never moved to', [{ departure: split }, { reservation, arrivedBy: split }], 'unreserved'],
    ['was left again', [{ arrivedBy: departure, departure }], 'departed'],
    ['was split, and then left', [{ departure: split }, { arrivedBy: split, departure }], 'departed'],
  ] as const)('a target that %s', (_, history, state) => {
    expect(targetStateOf(history)).toBe(state)
  })
})

describe('the state of the origin of a move', () => {
  it.each([
    ['does not exist', [], 'missing'],
    ['has no metadata', [{}], 'settled'],
    ['has reserved a target', [{ isLeaving: true }], 'leaving'],
    ['has switched', [{ isLeaving: true, departure }], 'departed'],
    ['was only split', [{ isLeaving: true, departure: split }, { arrivedBy: split }], 'settled'],
    ['was split, and then left', [{ departure: split }, { isLeaving: true, departure }], 'departed'],
  ] as const)('an origin that %s', (_, history, state) => {
    expect(originStateOf(history)).toBe(state)
  })
})

describe('the location that a process with movedFrom joins', () => {
  const REACHABLE = ['unreserved', 'reserved'] as const

  it.each(REACHABLE)('is the origin until the switch, with a target that is %s', (target) => {
    expect(chooseLocation('settled', target)).toBe('join origin')
    expect(chooseLocation('leaving', target)).toBe('join origin')
  })

  it.each(REACHABLE)('is never the origin after the switch, with a target that is %s', (target) => {
    expect(chooseLocation('departed', target)).toBe('complete switch')
  })

  it('is the origin while the target is down only if the move has begun and has not switched', () => {
    expect(chooseLocation('leaving', 'unreachable')).toBe('join origin')
    for (const origin of ['missing', 'settled', 'departed'] as const)
      expect(chooseLocation(origin, 'unreachable')).toBe('target unreachable')
  })

  it('is none without a region in the origin, so that no empty region starts by mistake', () => {
    expect(chooseLocation('missing', 'unreserved')).toBe('no region')
    expect(chooseLocation('missing', 'reserved')).toBe('still moving')
  })
})
