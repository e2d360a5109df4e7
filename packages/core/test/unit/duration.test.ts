/** Parsing of durations such as '30m'. */
import { parseDuration } from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'

describe('parseDuration', () => {
  test.each([
    [1, 1],
    [1_500, 1_500],
    [1.4, 1],
    ['1ms', 1],
    ['500ms', 500],
    ['90s', 90_000],
    ['30m', 1_800_000],
    ['1.5h', 5_400_000],
    ['12 h', 43_200_000],
    ['7d', 604_800_000],
    ['0.5s', 500],
    ['36500d', 36_500 * 86_400_000],
    ['30 min', 1_800_000],
    ['30 minutes', 1_800_000],
    ['1 hour', 3_600_000],
    ['2 Hours', 7_200_000],
    ['30 MIN', 1_800_000],
    ['90 seconds', 90_000],
    ['250 msecs', 250],
    ['1 day', 86_400_000],
    ['2w', 1_209_600_000],
    ['1m30s', 90_000],
    ['1 hour 30 minutes', 5_400_000],
    [' 5m', 300_000],
    ['5m\n', 300_000],
  ])('parseDuration converts a number or a text with a unit to milliseconds: %j is %d ms', (given, ms) => {
    expect(parseDuration(given, 'session.idleTimeout')).toBe(ms)
  })

  test.each([
    [0],
    [0.9],
    [-1],
    [Number.NaN],
    [Number.POSITIVE_INFINITY],
    [36_501 * 86_400_000],
    ['36501d'],
    [''],
    ['30'],
    ['m'],
    ['-5m'],
    ['+5m'],
    ['1e3s'],
    ['0x10s'],
    ['.5s'],
    ['5.s'],
    ['5M'],
    ['5 months'],
    ['5 constructor'],
    ['5m, 30s'],
    ['m5'],
    ['1m'.repeat(1_000)],
    ['0ms'],
    ['0.5ms'],
    [null],
    [undefined],
    [true],
    [[5]],
    [{ ms: 5 }],
  ])('parseDuration rejects a malformed or out-of-range duration with INVALID_OPTION: %j', (given) => {
    expect(() => parseDuration(given, 'session.idleTimeout')).toThrow(
      expect.objectContaining({ code: 'INVALID_OPTION', option: 'session.idleTimeout' }),
    )
  })
})
