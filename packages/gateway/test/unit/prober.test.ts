/** The answers to probes when shards are late, or asked too often. */
import { SojournError } from '@sojourn/core/internal'
import { markOnlyFull } from '@sojourn/wire'
import { expect, it, vi } from 'vitest'
import { manualClock } from '#support/manual-clock.js'
import { Prober } from '../../src/prober.js'

const PROBE = { region: 'us', positions: [] }
/** Keeps a client where it is, whichever of its two servers says so. */
const UNDECIDED = { isImpaired: false, isLagging: true, positions: undefined }

it('shards that hang get a bounded number of probes, for a bounded time', async () => {
  const clock = manualClock()
  const probeShards = vi.fn(() => new Promise<never>(() => {}))
  const prober = new Prober({ probeShards }, clock, () => {})
  for (const round of [1, 2]) {
    const answers = Array.from({ length: 100 }, () => prober.answer(PROBE))
    clock.pass(1_000)
    expect(await Promise.all(answers)).toEqual(Array(100).fill(UNDECIDED))
    expect(probeShards).toHaveBeenCalledTimes(64 * round)
  }
})

it('a shard without an owner delays a return', async () => {
  const probeShards = () => Promise.reject(new SojournError('UNAVAILABLE', 'no report'))
  expect(await new Prober({ probeShards }, manualClock(), () => {}).answer(PROBE)).toEqual(UNDECIDED)
})

it('a shard that misses a probe moves no client from a full server, unless it stays away', async () => {
  const clock = manualClock()
  const probeShards = vi.fn().mockRejectedValue(new SojournError('UNAVAILABLE', 'no report'))
  const position = markOnlyFull(`${'a'.repeat(32)}.0`)
  probeShards.mockResolvedValueOnce([{ meetsLevels: false, position, writes: 'stored' }])
  const full = new Prober({ probeShards }, clock, () => {})
  const other = new Prober({ probeShards }, clock, () => {})
  await full.answer(PROBE)
  clock.pass(9_999)
  const { positions = [] } = await full.answer(PROBE)
  expect((await other.answer({ region: 'eu', positions })).isImpaired).toBe(true)
  clock.pass(1)
  expect(await full.answer(PROBE)).toEqual(UNDECIDED)
})
