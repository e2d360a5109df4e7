/** The overview card that shows one region's call rates, latencies and replication lag over the last minutes. */
import { callRate, callRates } from '@sojourn/wire/edge'
import { useState } from 'preact/hooks'
import { duration, number, sentence } from '../format.js'
import type { Region } from '../health.js'
import { Card, Choice, Empty, Table } from '../parts/blocks.js'
import { Chart } from '../parts/chart.js'

/** Each point averages this many seconds, so that a line shows the trend. */
const SMOOTHING = 5
/** The last bucket of the server's histogram. */
const SLOWEST_MS = 5_000

/** Formats a latency quantile, which is the upper bound of a histogram bucket. */
const bound = (ms: number | undefined) => (ms === Infinity ? `> ${duration(SLOWEST_MS)}` : `≤ ${duration(ms)}`)

const Charts = ({ samples }: Pick<Region, 'samples'>) => {
  const times = samples.map(({ at }) => at)
  const windows = samples.map((_, index) => samples.slice(Math.max(0, index + 1 - SMOOTHING), index + 1))
  const rates = windows.map((window) => callRate(window))
  const hasErrors = rates.some(({ errorsPerSecond }) => errorsPerSecond > 0)
  // Leave a gap in the line for any period in which the region was down.
  const withGaps = (values: (number | undefined)[]) =>
    values.map((value, index) => (times[index]! - times[index - 1]! > SMOOTHING * 1_000 ? undefined : value))
  const line = (name: string, colour: string, field: keyof (typeof rates)[number]) => ({
    name,
    colour,
    values: withGaps(rates.map((rate) => (rate[field] === Infinity ? SLOWEST_MS : rate[field]))),
  })
  // A sample has no lag for a dead link on which nothing waits.
  const peers = [...new Set(samples.flatMap(({ lag }) => Object.keys(lag)))]
  const lags = peers.map((name, index) => ({
    name,
    colour: `series-${(index % 3) + 1}`,
    values: withGaps(
      windows.map((window) =>
        window.at(-1)!.lag[name] === undefined ? undefined : Math.max(...window.map(({ lag }) => lag[name] ?? 0)),
      ),
    ),
  }))
  return (
    <div class="columns narrow">
      <Chart
        title="Per second"
        times={times}
        format={number}
        lines={[line('calls', 'accent', 'perSecond'), line('errors', hasErrors ? 'bad' : 'line', 'errorsPerSecond')]}
      />
      <Chart
        title="Latency"
        times={times}
        format={duration}
        lines={[line('p50', 'accent', 'p50Ms'), line('p99', 'series-3', 'p99Ms')]}
      />
      {lags.length > 0 && <Chart title="Replication lag" times={times} format={duration} lines={lags} />}
    </div>
  )
}

export const Calls = ({ regions }: { regions: readonly Region[] }) => {
  const [chosen, choose] = useState<string>()
  const { name, samples, why } = regions.find((region) => region.name === chosen) ?? regions[0]!
  const names = regions.map((region) => region.name)
  const rates = callRates(samples.slice(-60))
  return (
    <Card
      title={`Calls in ${name}`}
      aside={names.length > 1 && <Choice label="Region" options={names} value={name} choose={choose} />}
    >
      {samples.length > 1 && <Charts samples={samples} />}
      {why || samples.length === 0 ? (
        <Empty title={`No current figures from ${name}`}>{why ? sentence(why) : 'It has just started.'}</Empty>
      ) : rates.length === 0 ? (
        <Empty title="No calls in the last minute">Calls appear here when an app uses this region.</Empty>
      ) : (
        <Table
          label="Calls of the last minute"
          rows={rates}
          keyOf={({ call }) => call}
          columns={{
            'Last minute': ({ call }) => <code>{call}</code>,
            '#Calls/s': ({ perSecond }) => number(perSecond),
            '#Errors/s': ({ errorsPerSecond: rate }) => <span class={rate > 0 ? 'bad' : 'muted'}>{number(rate)}</span>,
            '#p50': ({ p50Ms }) => bound(p50Ms),
            '#p99': ({ p99Ms }) => bound(p99Ms),
          }}
        />
      )}
    </Card>
  )
}
