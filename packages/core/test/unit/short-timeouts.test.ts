/** Durations that were probably not meant as milliseconds. */
import type { Duration } from '@sojourn/core'
import { openRegion } from '@sojourn/region'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { durationMs, exactDuration, shortTimeoutWarning } from '../../src/base/options/options.js'

const warnings = vi.fn()

beforeEach(() => {
  vi.resetModules()
  warnings.mockClear()
  vi.spyOn(process, 'emitWarning').mockImplementation(warnings)
})
afterEach(() => vi.restoreAllMocks())

it('a call with an idle timeout of 30 warns once that the number means milliseconds', async () => {
  // A new copy of the module, which has not warned yet.
  const core = await import('@sojourn/core/internal')
  for (const options of [{}, { idleTimeout: '30ms' }, { idleTimeout: 1_000, maxLifetime: '1s' }] as const)
    core.checkCall('create', options)
  expect(warnings).not.toHaveBeenCalled()
  core.checkCall('create', { idleTimeout: 30 })
  core.checkCall('touch', { idleTimeout: 20 })
  core.checkCall('create', { maxLifetime: 20 })
  expect(warnings).toHaveBeenCalledExactlyOnceWith("idleTimeout: 30 is 30 milliseconds; for 30 minutes write '30m'", {
    type: 'SojournWarning',
    code: 'SOJOURN_SHORT_TIMEOUT',
  })
})

it.each([
  ['session.idleTimeout', (idleTimeout: Duration) => ({ session: { idleTimeout } })],
  ['session.maxLifetime', (maxLifetime: Duration) => ({ session: { maxLifetime } })],
  ['erasureInterval', (erasureInterval: Duration) => ({ erasureInterval })],
  ['events.retainFor', (retainFor: Duration) => ({ events: { retainFor } })],
  ['events.takeoverAfter', (takeoverAfter: Duration) => ({ events: { takeoverAfter } })],
])('a region does not start if %s looks like seconds, unless it has a unit', async (option, optionsWith) => {
  const open = (duration: Duration) => openRegion({ region: 'eu', location: ':memory:', ...optionsWith(duration) })
  await expect(open(86_400)).rejects.toMatchObject({ option, message: expect.stringContaining("write '1d'") })
  await (await open('86400ms')).close()
  expect(warnings).not.toHaveBeenCalled()
})

it.each([
  [1_800, "(1.8s); for 1800 seconds write '30m'"],
  [3_600, "(3.6s); for 3600 seconds write '1h'"],
  [86_400, "(1.44m); for 86400 seconds write '1d'"],
  [604_800, "(10.08m); for 604800 seconds write '7d'"],
  [2_592_000, "(43.2m); for 2592000 seconds write '30d'"],
  [31_536_000, "(8.76h); for 31536000 seconds write '365d'"],
])('a timeout of %i looks like seconds, unless Sojourn has computed it', (ms, advice) => {
  expect(shortTimeoutWarning({ idleTimeout: ms })).toBe(`idleTimeout: ${ms} is ${ms} milliseconds ${advice}`)
  expect(shortTimeoutWarning({ idleTimeout: exactDuration(ms) })).toBeUndefined()
  expect(durationMs(exactDuration(ms))).toBe(ms)
})

it('usual numbers of milliseconds cause no warning', () => {
  const multiples = (seconds: number, count: number) =>
    Array.from({ length: count }, (_, n) => 1_000 * seconds * (n + 1))
  const usual = [1_500, 2_500, ...multiples(1, 300), ...multiples(60, 1_440), ...multiples(86_400, 400)]
  expect(usual.filter((idleTimeout) => shortTimeoutWarning({ idleTimeout }))).toEqual([])
})
