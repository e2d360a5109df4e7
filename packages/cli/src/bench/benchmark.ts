/** The load of `sojourn bench`: it creates sessions, times writes and then reads of them, and ends them. */
import { createHistogram } from 'node:perf_hooks'
import {
  allSettled,
  isSojournError,
  type Level,
  type SessionApi,
  SojournError,
  systemClock,
  systemPause,
  systemRandom,
} from '@sojourn/core/internal'
import type { ProgressReporter } from '../terminal/progress.js'

export interface BenchPlan {
  readonly level: Level
  readonly callers: number
  readonly sizeBytes: number
  /** How long the writes run, and then the reads. */
  readonly durationMs: number
}

/** The outcome of the writes or of the reads. The rate and the latencies count only successful calls. */
export interface BenchFigures {
  readonly calls: number
  readonly perSecond: number
  /** Null if no call has succeeded. */
  readonly latencyMs: Readonly<Record<'p50' | 'p95' | 'p99' | 'max', number>> | null
  /** The failed calls by their error's code, each with the first message. */
  readonly errors: Record<string, { count: number; readonly message: string }>
}

/** Each caller has separate sessions, so that no call waits for another one of the same session. */
export const SESSIONS_PER_CALLER = 16
/** The time to create and to end the sessions. */
const SPARE_LIFETIME_MS = 120_000
/** Keeps a caller whose calls fail at once from blocking the event loop. */
const PAUSE_AFTER_ERROR_MS = 10

/** The sessions expire after this time, even if the command is killed. */
export const lifetimeMsOf = ({ durationMs }: BenchPlan): number => 2 * durationMs + SPARE_LIFETIME_MS

export class Benchmark {
  readonly #sessions: SessionApi
  readonly #plan: BenchPlan
  readonly #progress: ProgressReporter
  /** For each caller, the sessions that it has created and not yet ended. */
  readonly #idsByCaller: readonly string[][]
  #isStopped = false

  constructor(sessions: SessionApi, plan: BenchPlan, progress: ProgressReporter) {
    this.#sessions = sessions
    this.#plan = plan
    this.#progress = progress
    this.#idsByCaller = Array.from({ length: plan.callers }, () => [])
  }

  /** Call {@link endSessions} afterwards, even if this fails. @throws INVALID_OPTION, and the errors of `create` */
  async run(): Promise<Record<'writes' | 'reads', BenchFigures>> {
    const { level } = this.#plan
    await this.#runCallers((ids) => this.#createSessions(ids))
    // Each write has a new value, because an equal one would not be stored.
    let serial = 0
    const writes = await this.#measure('writes', (id) =>
      this.#sessions.update(id, { sojournBench: ++serial }, { write: level }),
    )
    const reads = await this.#measure('reads', async (id) => {
      const session = await this.#sessions.get(id, { read: level })
      if (!session?.data)
        throw new SojournError('SESSION_NOT_FOUND', 'a session of the benchmark has ended or is missing')
    })
    return { writes, reads }
  }

  /** Lets {@link run} return as soon as the calls in flight are answered. */
  stop(): void {
    this.#isStopped = true
  }

  /** Returns the number of sessions that remain. A caller gives up at its first error, so a dead server costs one timeout. */
  async endSessions(): Promise<number> {
    await allSettled(
      this.#idsByCaller.map(async (ids) => {
        for (; ids.length > 0; ids.pop()) await this.#sessions.end(ids.at(-1)!, { write: 'local' })
      }),
    )
    return this.#idsByCaller.flat().length
  }

  /** If one caller fails, this stops the others and waits for them, so that none creates a session afterwards. */
  async #runCallers(work: (ids: string[]) => Promise<void>): Promise<void> {
    const callers = this.#idsByCaller.map(work)
    try {
      await Promise.all(callers)
    } catch (error) {
      this.stop()
      await allSettled(callers)
      throw error
    }
  }

  async #createSessions(ids: string[]): Promise<void> {
    const { sizeBytes } = this.#plan
    const lifetimeMs = lifetimeMsOf(this.#plan)
    const options = { idleTimeout: lifetimeMs, maxLifetime: lifetimeMs, write: 'local' } as const
    while (ids.length < SESSIONS_PER_CALLER && !this.#isStopped) {
      this.#progress.report(() => 'creating sessions')
      // Random, like tokens, so that no database can compress it.
      const payload = Buffer.from(systemRandom.bytes(sizeBytes)).toString('base64url').slice(0, sizeBytes)
      ids.push((await this.#sessions.create({ sojournBench: 0, payload }, options)).id)
    }
  }

  async #measure(name: string, call: (id: string) => Promise<unknown>): Promise<BenchFigures> {
    const microseconds = createHistogram()
    const errors: BenchFigures['errors'] = {}
    const startedAt = systemClock.monotonic()
    const elapsedMs = () => systemClock.monotonic() - startedAt
    await this.#runCallers(async (ids) => {
      for (let sent = 0, sentAt = 0; sentAt < this.#plan.durationMs && !this.#isStopped; sentAt = elapsedMs()) {
        try {
          await call(ids[sent++ % ids.length]!)
          microseconds.record(Math.max(1, Math.round(1_000 * (elapsedMs() - sentAt))))
        } catch (error) {
          // A level that the cluster can never reach is a mistake in the command, not a result.
          if (!isSojournError(error) || error.code === 'INVALID_OPTION') throw error
          errors[error.code] ??= { count: 0, message: error.message }
          errors[error.code]!.count++
          await systemPause(PAUSE_AFTER_ERROR_MS)
        }
        this.#progress.report(() => `${microseconds.count} ${name} in ${Math.round(elapsedMs() / 1_000)} s`)
      }
    })
    const calls = microseconds.count
    if (calls === 0) return { calls, perSecond: 0, latencyMs: null, errors }
    const msAt = (percentile: number) => microseconds.percentile(percentile) / 1_000
    const latencyMs = { p50: msAt(50), p95: msAt(95), p99: msAt(99), max: msAt(100) }
    return { calls, perSecond: (1_000 * calls) / elapsedMs(), latencyMs, errors }
  }
}
