/** The turns of the benchmarks, with simulated contenders on a simulated machine. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { FULL, type Run } from '../../../bench/src/plan.js'
import { CONTROL, noisyRows, ratioOf } from '../../../bench/src/results.js'
import { showTable } from '../../../bench/src/table.js'
import { type Contender, takeShortTurns, takeTurns, takeTurnsTogether } from '../../../bench/src/turns.js'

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

describe('[BENCH-2] the rounds of the benchmarks', () => {
  it('begin only when the rate has stopped rising', async () => {
    const { row } = await takeTurns(run, 'reads', { ours: contender((now) => Math.min(1, 0.2 + now / 5_000)) }, 200)
    expect(row.values.ours).toBeCloseTo(1_000)
  })

  it('give each row its own CPU time and allocated bytes, also if all rows use the same process', async () => {
    const used = { cpuMs: 0, bytes: 0 }
    const app = { process: {}, cpuMs: async () => used.cpuMs, allocatedBytes: async () => used.bytes }
    const costing = (cpuMs: number, bytes: number): Contender => ({
      store: app,
      processes: [app],
      callers: [app],
      async play(ms) {
        Object.assign(used, { cpuMs: used.cpuMs + 10 * cpuMs, bytes: used.bytes + 10 * bytes })
        return { count: 10, ms }
      },
    })
    const loads = { small: { ours: costing(1, 2_000) }, large: { ours: costing(3, 50_000) } }
    const measured = await takeTurnsTogether(run, loads, 200)
    expect(measured.map(({ cpuMs, row }) => [cpuMs.ours, row.allocatedBytes!.ours])).toEqual([
      [1, 2_000],
      [3, 50_000],
    ])
    expect(showTable({ columns: ['ours'], rows: [measured[1]!.row] })).toContain('| 50/s, 50 kB |')
  })
})
