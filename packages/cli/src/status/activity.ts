/** Formats the output of `sojourn activity` and `sojourn history`, which show the console's charts as tables. */
import { type Activity, type AdminAnswer, callRates } from '@sojourn/wire'
import { dateText } from '../sessions/session.js'
import type { Paint } from '../terminal/colour.js'
import { formatMegabytes } from '../terminal/counted.js'
import { formatDuration, formatTable } from '../terminal/table.js'

const SAMPLES_PER_MINUTE = 60

/** Formats a latency quantile, which is the upper bound of a histogram bucket. */
const latencyText = (ms: number | undefined) => (ms === Number.POSITIVE_INFINITY ? 'over 5 s' : formatDuration(ms))

export const activityText = ({ samples, servers }: Activity, paint: Paint): string => {
  const calls = callRates(samples.slice(-SAMPLES_PER_MINUTE)).map(
    ({ call, perSecond, errorsPerSecond, p50Ms, p99Ms }) => [
      call,
      Number(perSecond.toFixed(2)),
      Number(errorsPerSecond.toFixed(2)),
      latencyText(p50Ms),
      latencyText(p99Ms),
    ],
  )
  const resources = servers.map(({ host, memory, disk }) => [
    host,
    `${formatMegabytes(memory.bytes)} of ${formatMegabytes(memory.limitBytes)}`,
    disk && `${formatMegabytes(disk.bytes)}, ${formatMegabytes(disk.freeBytes)} free`,
  ])
  return [
    calls.length > 0
      ? formatTable(['CALL', 'CALLS/S', 'ERRORS/S', 'P50', 'P99'], calls, paint)
      : `no calls in the last ${samples.length > 0 && samples.length < SAMPLES_PER_MINUTE ? `${samples.length} s` : 'minute'}`,
    formatTable(['SERVER', 'MEMORY', 'DISK'], resources, paint),
  ].join('\n\n')
}

const FIGURES = ['live', 'created', 'ended', 'expired'] as const

export const historyText = ({ steps, stepMs }: AdminAnswer<'history'>, paint: Paint): string => {
  const rows = steps
    .filter(({ figures }) => figures !== undefined)
    .map(({ at, figures, lastWeek }) => [
      dateText(at),
      ...FIGURES.flatMap((name) => [figures![name], lastWeek && `${lastWeek.low[name]}-${lastWeek.high[name]}`]),
    ])
  if (rows.length === 0) return `no history yet: the server records a step every ${formatDuration(stepMs)}`
  return formatTable(['UNTIL', ...FIGURES.flatMap((name) => [name.toUpperCase(), 'LAST WEEK'])], rows, paint)
}
