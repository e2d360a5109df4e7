/** Delays between connection attempts. */
import { Backoff } from '@sojourn/net'
import { describe, expect, it } from 'vitest'

/** Always returns the same byte. */
const always = (byte: number) => ({ bytes: (count: number) => new Uint8Array(count).fill(byte) })

const pauses = (backoff: Backoff, count: number): number[] => Array.from({ length: count }, () => backoff.next())

describe('reconnection backoff', () => {
  const bounds = { minMs: 50, maxMs: 300 }

  it('the backoff doubles its delay up to the maximum, and starts over after a reset', () => {
    const backoff = new Backoff({ ...bounds, random: always(255) })
    expect(pauses(backoff, 5)).toEqual([50, 100, 200, 300, 300])
    backoff.reset()
    expect(pauses(backoff, 2)).toEqual([50, 100])
  })

  it('a backoff delay is random, but no shorter than `leastShare` allows', () => {
    expect(pauses(new Backoff({ ...bounds, random: always(0) }), 3)).toEqual([0, 0, 0])
    expect(pauses(new Backoff({ ...bounds, random: always(0), leastShare: 0.5 }), 3)).toEqual([25, 50, 100])
    expect(pauses(new Backoff({ ...bounds, random: always(51) }), 3)).toEqual([10, 20, 40])
  })

  it('a backoff delay never exceeds the maximum, even if the minimum does', () => {
    const backoff = new Backoff({ minMs: 50, maxMs: 10, random: always(255) })
    expect(pauses(backoff, 2)).toEqual([10, 10])
    backoff.reset()
    expect(pauses(backoff, 1)).toEqual([10])
  })

  it('a backoff stops being fresh after the first attempt, even if its minimum equals its maximum', () => {
    const backoff = new Backoff({ minMs: 50, maxMs: 50, random: always(255) })
    expect(backoff.isFresh).toBe(true)
    backoff.skip()
    expect(backoff.isFresh).toBe(false)
    expect(pauses(backoff, 2)).toEqual([50, 50])
    backoff.reset()
    expect(backoff.isFresh).toBe(true)
  })
})
