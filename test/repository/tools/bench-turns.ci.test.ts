/** The turns of the benchmarks, with simulated contenders on a simulated machine. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { FULL, type Run } from '../../../bench/src/plan.js'
import { CONTROL, noisyRows, ratioOf } from '../../../bench/src/results.js'
import { type Contender, takeShortTurns } from '../../../bench/src/turns.js'

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }))
afterEach(() => void vi.useRealTimers())

const run = { plan: { ...FULL, shortTurnRounds: 3 }, say: (_text: string) => {} } as Run

/** @param rateAt the operations of a millisecond, by the time */
const contender = (rateAt: (now: number) => number): Contender => ({
  processes: [],
  async play(ms) {
    const count = ms * rateAt(performance.now())
    vi.advanceTimersByTime(ms)
    return { count, ms }
  },
})

const withControl = (rateAt: (now: number) => number) => ({ theirs: contender(() => 1), [CONTROL]: contender(rateAt) })

describe('[BENCH-2] the short turns of the benchmarks', () => {
  it('a machine whose speed drifts by a third changes the ratio of no round by a twentieth', async () => {
    const speedAt = (now: number) => 1 + Math.sin(now / 3_000) / 3
    const contenders = { theirs: contender(speedAt), ours: contender((now) => 2 * speedAt(now)) }
    const [row] = await takeShortTurns(run, { reads: contenders }, Infinity)
    const [lowest, highest] = ratioOf(row!, 'ours', 'theirs')!.range!
    expect(lowest).toBeGreaterThan(1.9)
    expect(highest).toBeLessThan(2.1)
  })

  it('only a noisy row gets more rounds, until its control agrees', async () => {
    const loads = { noisy: withControl((now) => (now < 10_000 ? 0.85 : 1)), quiet: withControl(() => 1) }
    const rows = await takeShortTurns(run, loads, Infinity)
    expect(rows.map(({ rounds }) => rounds![CONTROL]!.length > run.plan.shortTurnRounds)).toEqual([true, false])
    expect(noisyRows({ columns: ['theirs'], rows })).toEqual([])
  })

  it('a row whose control keeps differing ends with the time, and stays too noisy to be saved', async () => {
    const rows = await takeShortTurns(run, { reads: withControl(() => 0.85) }, 15_000)
    expect(performance.now()).toBeGreaterThanOrEqual(15_000)
    expect(performance.now()).toBeLessThan(20_000)
    expect(noisyRows({ columns: ['theirs'], rows })).toEqual(['reads (0.85×)'])
  })
})
