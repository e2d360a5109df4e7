/** Compares the updates of a region with and without a sink, and then lets the sink be dead for a while. */
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { playerOf, regionContestant } from './contestants.js'
import type { ComparedRow, Findings, Measure, Run } from './findings.js'
import { CONCURRENCIES } from './plan.js'
import { endAll, lonelyRegion, openAll } from './regions.js'
import { speedOf, takeTurns } from './turns.js'

const TARGET = 0.9
const ROUNDS_FACTOR = 25
const WRITES_A_SECOND = 2_000
const DEAD_SECONDS = Number(process.env.SOJOURN_DEAD_SECONDS ?? 15)
const SAMPLES = 5
const MB = 1024 * 1024

type Region = ReturnType<typeof lonelyRegion>

const cost = async (run: Run, regions: readonly Region[], concurrency: number): Promise<ComparedRow> => {
  run.say(`outbox: update, c=${concurrency}`)
  const { warmUpMs, roundMs, rounds } = run.plan
  // Many short rounds, because the speed of a machine drifts by more than a sink costs.
  const times = { warmUpMs, roundMs: roundMs / 2 }
  const players = regions.map((region) => playerOf(regionContestant(region), 'update', concurrency, times))
  const speeds = (await takeTurns(run, players, ROUNDS_FACTOR * rounds)).map(({ rounds }) => speedOf(rounds))
  return { name: `update, c=${concurrency}`, speeds, wanted: TARGET }
}

const outage = async (run: Run, { process }: Region): Promise<Measure> => {
  run.say(`outbox: a dead sink for ${DEAD_SECONDS} s`)
  const before = await process.call('drainSink')
  await process.call('stopSink')
  // With fewer callers, the load would skip the writes that fall into the garbage collection of a sample.
  await process.call('startLoad', 'update', WRITES_A_SECOND, WRITES_A_SECOND)
  const megabytes: number[] = []
  for (let sample = 0; sample < SAMPLES; sample++) {
    await pause((1_000 * DEAD_SECONDS) / SAMPLES)
    const { heap, external } = await process.call('memory')
    megabytes.push(Math.round((heap + external) / MB))
  }
  const { count, ms } = await process.call('stopLoad')
  const start = performance.now()
  const delivered = (await process.call('drainSink')) - before
  if (delivered !== count) throw new Error(`${count} updates were written, and ${delivered} delivered`)
  const seconds = ((performance.now() - start) / 1_000).toFixed(1)
  return {
    name: `updates while the sink is dead for ${DEAD_SECONDS} s`,
    value: (1_000 * count) / ms,
    unit: '/s',
    detail: `of ${WRITES_A_SECOND} offered; heap and buffers: ${megabytes.join(', ')} MB; all ${count} delivered ${seconds} s later`,
  }
}

export const outbox = async (run: Run): Promise<Findings> => {
  const [plain, attached] = [lonelyRegion(join(run.directory, 'plain')), lonelyRegion(join(run.directory, 'attached'))]
  try {
    await attached.process.call('attachSink')
    for (const region of [plain, attached]) {
      await openAll([region])
      await region.process.call('seed', run.plan.sessions)
      await region.process.call('readAll')
    }
    const rows: ComparedRow[] = []
    for (const concurrency of CONCURRENCIES) rows.push(await cost(run, [plain, attached], concurrency))
    const comparisons = [{ title: 'operations/s', sides: ['no sink', 'a sink'] as const, rows }]
    return { rows: [], comparisons, measures: [await outage(run, attached)] }
  } finally {
    await endAll([plain, attached])
  }
}
