/** Declares `sojourn bench`, which measures a cluster through one of its servers, and prints the figures. */
import type { SessionApi } from '@sojourn/core/internal'
import { CLIENT_FLAGS, connectToServer } from '../admin/server-client.js'
import { type BenchFigures, Benchmark, type BenchPlan, lifetimeMsOf, SESSIONS_PER_CALLER } from '../bench/benchmark.js'
import { command, type Invocation } from '../command.js'
import { EXIT, exitCodeOfSignal } from '../exit-codes.js'
import {
  countFlag,
  durationFlag,
  invalidFlagError,
  JSON_FLAG,
  levelFlag,
  QUIET_FLAG,
  textFlag,
  usageError,
} from '../flags/flags.js'
import { formatMegabytes } from '../terminal/counted.js'
import { type Output, printable } from '../terminal/output.js'
import { formatDuration, formatTable } from '../terminal/table.js'

const MAX_CALLERS = 1_000
const MIN_DURATION_MS = 1_000
const MAX_DURATION_MS = 3_600_000
/** The data of all sessions together, which every region must store. */
const MAX_TOTAL_BYTES = 256_000_000
const SIGNALS = ['SIGINT', 'SIGTERM'] as const

const FLAGS = {
  url: textFlag({ about: 'The clients port of a server, such as ws://127.0.0.1:7401' }, '<url>'),
  level: levelFlag({ about: 'The consistency level of the reads and writes', default: 'local' }),
  callers: countFlag({ about: 'The number of concurrent calls', default: '32' }, MAX_CALLERS),
  size: countFlag({ about: 'The bytes of data in each session', default: '1000' }),
  duration: durationFlag({ about: 'How long the writes run, and then the reads', default: '10s' }),
  ...CLIENT_FLAGS,
  ...JSON_FLAG,
  ...QUIET_FLAG,
}

/** @throws INVALID_OPTION */
const planOf = ({ level, callers, size, duration }: Invocation<typeof FLAGS>['flags']): BenchPlan => {
  if (duration < MIN_DURATION_MS || duration > MAX_DURATION_MS)
    throw usageError('duration', `--duration is ${duration} ms; give 1s to 1h, with its unit, such as 30s`)
  if (callers * SESSIONS_PER_CALLER * size > MAX_TOTAL_BYTES)
    throw usageError(
      'size',
      `${callers * SESSIONS_PER_CALLER} sessions of ${size} bytes exceed ${formatMegabytes(MAX_TOTAL_BYTES)}; give a smaller --size, or fewer --callers`,
    )
  return { level, callers, sizeBytes: size, durationMs: duration }
}

/** @throws INVALID_OPTION */
const urlOf = ({ url }: Invocation<typeof FLAGS>['flags']): string => {
  const allowed = 'the clients port of a server with ws:// or wss://, such as ws://127.0.0.1:7401'
  if (url === undefined) throw usageError('url', `give --url: ${allowed}`)
  if (!/^wss?:/i.test(url)) throw invalidFlagError('--url', url, allowed)
  return url
}

const reportText = (plan: BenchPlan, figures: Record<string, BenchFigures>, { paint }: Output): string => {
  const rows = Object.entries(figures).map(([name, { calls, perSecond, latencyMs, errors }]) => [
    name,
    calls,
    Math.round(perSecond),
    ...[latencyMs?.p50, latencyMs?.p95, latencyMs?.p99, latencyMs?.max].map(formatDuration),
    Object.values(errors).reduce((sum, { count }) => sum + count, 0),
  ])
  const errorLines = Object.entries(figures).flatMap(([name, { errors }]) =>
    Object.values(errors).map(({ count, message }) => printable(`${count} of the ${name} failed with ${message}`)),
  )
  return [
    `Level ${plan.level}, ${plan.callers} at a time, ${plan.callers * SESSIONS_PER_CALLER} sessions of ${plan.sizeBytes} bytes`,
    formatTable(['', 'calls', 'per second', 'p50', 'p95', 'p99', 'max', 'errors'], rows, paint),
    ...errorLines,
  ].join('\n')
}

/** Measures, ends the sessions, and only then prints, because a closed output ends the process. Returns the exit code. */
const runBenchmark = async (sessions: SessionApi, plan: BenchPlan, out: Output): Promise<number> => {
  const lifetime = formatDuration(lifetimeMsOf(plan))
  const { maxLifetimeMs } = sessions.lifetimes()
  if (lifetimeMsOf(plan) > maxLifetimeMs)
    throw usageError(
      'duration',
      `this --duration needs sessions that live for ${lifetime}, but the server's session.maxLifetime is ${formatDuration(maxLifetimeMs)}`,
    )
  const benchmark = new Benchmark(sessions, plan, out.progress())
  let signalCode: number | undefined
  const onSignal = (signal: (typeof SIGNALS)[number]) => {
    // A repeated signal does not exit either: npm and Yarn forward the Ctrl-C that the terminal has already sent.
    signalCode = exitCodeOfSignal(signal)
    benchmark.stop()
  }
  for (const signal of SIGNALS) process.on(signal, onSignal)
  let remaining = 0
  const figures = await benchmark.run().finally(async () => {
    remaining = await benchmark.endSessions()
    for (const signal of SIGNALS) process.off(signal, onSignal)
    if (remaining > 0)
      out.notice(
        `sojourn: the server did not end ${remaining} of the benchmark's sessions. They expire within ${lifetime}`,
      )
  })
  out.result({ ...plan, ...figures }, () => reportText(plan, figures, out))
  const hasErrors = remaining > 0 || Object.values(figures).some(({ errors }) => Object.keys(errors).length > 0)
  return signalCode ?? (hasErrors ? EXIT.unreachable : EXIT.ok)
}

export const bench = command({
  name: 'bench',
  about: 'Measure the rate and latency of reads and writes in a cluster',
  flags: FLAGS,
  example: {
    line: 'sojourn bench --url ws://127.0.0.1:7401 --level majority',
    does: 'Write for ten seconds, and read for ten seconds, with a majority of the regions',
  },
  helpFooter: `
It uses only sessions that it has created, and ends them, also after Ctrl-C. The token needs the scope write.
The load reaches every region, and slows down your users' calls. Exits with 5 if any call fails.`,
  async run({ flags, env, out }) {
    const plan = planOf(flags)
    const sessions = await connectToServer({ url: urlOf(flags) }, { flags, env })
    return runBenchmark(sessions, plan, out).finally(() => sessions.close())
  },
})
