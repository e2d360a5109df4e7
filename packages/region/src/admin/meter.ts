/** Collects the metrics of one process: its calls, shards, links and disk. Servers and apps export the same names. */
import {
  type Call,
  isSojournError,
  isThenable,
  LOCK_WAIT_LABELS,
  levelLabel,
  oldKeyCookies,
  operationOf,
  rejectedCookies,
  VERSION,
} from '@sojourn/core/internal'
import type { AdminStatus } from '@sojourn/wire'
import type { Region } from '../region.js'
import { byLabel, type Counter, type Histogram, Instruments } from './metrics/instruments.js'
import { CALL_CODES, FAULT_CODES, isTimed, OPERATIONS } from './metrics/labels.js'
import {
  addLinkMetrics,
  addSessionCounters,
  addSinkMetrics,
  addTrafficMetrics,
  addUsageMetrics,
} from './metrics/replica.js'
import { OwnShards } from './own-shards.js'
import { directoryBytes, directoryOf } from './resources.js'

/** In seconds: from a read in memory (microseconds) to a quorum between continents (tenths of a second). */
export const REQUEST_BUCKETS = [
  0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5,
]
const DELAY_BUCKETS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5]
const DISK_BUCKETS = [0.000_05, 0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.1, 0.5, 2]

const codeOf = (error: unknown): string => (isSojournError(error) ? error.code : 'BUG')

export type ProcessState = Pick<AdminStatus, 'ready' | 'certificates' | 'unauthenticated'>

/** The metrics of one process. Their labels never contain ids, keys, or text chosen by callers. */
export class Meter {
  readonly region: Region
  readonly instruments = new Instruments()
  /** The shards that this process runs. */
  readonly ownShards: OwnShards
  /** For `sojourn top`, which works without Prometheus. */
  readonly totals = { requests: 0, errors: 0, seconds: 0 }
  readonly requests: Histogram
  readonly sessionCounters: ReturnType<typeof addSessionCounters>
  readonly #errors: Counter
  readonly #quorumUnmet: Counter
  readonly #countRegions = () => Object.keys(this.region.peers).length + 1

  /** Only calls that go through {@link time} are counted. */
  constructor(region: Region, state: () => ProcessState) {
    const { instruments } = this
    this.region = region
    this.ownShards = new OwnShards(region)
    this.requests = instruments.histogram(
      'sojourn_request_seconds',
      'Duration of session API calls and lock waits, by operation, consistency level and outcome (ok, absent, or an error code)',
      REQUEST_BUCKETS,
    )
    this.#errors = instruments.counter('sojourn_errors_total', 'Calls that failed, by operation and code', {
      operation: OPERATIONS,
      code: CALL_CODES,
    })
    this.#quorumUnmet = instruments.counter(
      'sojourn_quorum_unmet_total',
      'Calls that too few regions answered in time, by kind',
      { kind: ['read', 'write'] },
    )
    const ownerDelay = instruments.histogram(
      'sojourn_owner_delay_seconds',
      'Samples of how long a call of another process waits while this one is busy',
      DELAY_BUCKETS,
    )
    region.probes.onOwnerDelay = (seconds) => ownerDelay.observe({}, seconds)
    this.sessionCounters = addSessionCounters(instruments, this.ownShards)
    for (const addMetrics of [addUsageMetrics, addTrafficMetrics, addSinkMetrics, addLinkMetrics])
      addMetrics(instruments, this.ownShards)
    addStorageMetrics(instruments, region)
    addProcessMetrics(instruments, state)
  }

  /** Performs a call, and times it. A synchronous result stays synchronous. */
  time(call: Call, perform: (call: Call) => unknown): unknown {
    if (!isTimed(call.name)) return perform(call)
    const startedAt = this.region.settings.clock.monotonic()
    const onAnswer = (answer: unknown) => {
      this.#record(call, startedAt, answer === undefined || answer === false ? 'absent' : 'ok')
      return answer
    }
    const onError = (error: unknown) => {
      this.#record(call, startedAt, codeOf(error))
      throw error
    }
    try {
      const result = perform(call)
      return isThenable(result) ? result.then(onAnswer, onError) : onAnswer(result)
    } catch (error) {
      return onError(error)
    }
  }

  /** @param outcome `ok`, `absent`, or an error code */
  #record(call: Call, startedAt: number, outcome: string): void {
    const seconds = (this.region.settings.clock.monotonic() - startedAt) / 1_000
    const level = levelLabel(call, this.region.levels, this.#countRegions)
    const operation = operationOf(call.declaration)
    this.requests.observe({ operation, level, outcome }, seconds)
    this.totals.requests++
    this.totals.seconds += seconds
    if (outcome === 'ok' || outcome === 'absent') return
    this.totals.errors++
    this.#errors.inc({ operation, code: outcome })
    if (outcome === 'QUORUM_UNMET') this.#quorumUnmet.inc({ kind: operation === 'get' ? 'read' : 'write' })
  }

  /** Times a wait for a lock. The totals and errors of calls leave it out, because the app's own requests cause it. */
  async timeLockWait(wait: () => Promise<void>): Promise<void> {
    const { clock } = this.region.settings
    const startedAt = clock.monotonic()
    let outcome = 'ok'
    try {
      await wait()
    } catch (error) {
      outcome = codeOf(error)
      throw error
    } finally {
      this.requests.observe({ ...LOCK_WAIT_LABELS, outcome }, (clock.monotonic() - startedAt) / 1_000)
    }
  }
}

const addStorageMetrics = (instruments: Instruments, region: Region): void => {
  const writes = instruments.histogram(
    'sojourn_storage_write_seconds',
    'Duration of disk writes, by what: append (journal), sync (fsync of the journal) or rows (checkpoint)',
    DISK_BUCKETS,
  )
  const failures = instruments.counter('sojourn_storage_write_failures_total', 'Disk writes that failed, by what', {
    what: ['append', 'sync', 'rows'],
  })
  region.probes.onWrite = (what, seconds, ok) => (ok ? writes.observe({ what }, seconds) : failures.inc({ what }))
  const faults = instruments.counter('sojourn_faults_total', 'Faults that the replica survived, by code', {
    code: FAULT_CODES,
  })
  region.probes.onFault = (code) => faults.inc({ code })
  const diskBytes = (directory = directoryOf(region)) => (directory === undefined ? 0 : directoryBytes(directory))
  instruments.gauge('sojourn_disk_bytes', 'Size of the store on disk, in bytes', () => diskBytes(), 'max')
}

/** Registers the metrics of the process and its listeners. */
const addProcessMetrics = (instruments: Instruments, state: () => ProcessState): void => {
  const listeners = () => state().unauthenticated
  const certificates = () => state().certificates
  const expiries = byLabel('listener', certificates, (expiresAt) => expiresAt / 1_000)
  const connections = byLabel('listener', listeners, (listener) => listener.connections)
  const version = byLabel('version', () => ({ [VERSION]: 1 }))
  instruments.gauge('sojourn_build_info', 'Always 1, labelled with the version', version, 'max')
  instruments.gauge('sojourn_ready', '1 if the process is ready for requests, else 0', () => +state().ready, 'min')
  instruments.gauge(
    'sojourn_certificate_expiry_timestamp_seconds',
    'Expiry of the certificate of a listener, in seconds since 1970',
    expiries,
    'min',
  )
  instruments.total(
    'sojourn_old_key_cookies_total',
    'Cookies that a key other than the first has signed',
    () => oldKeyCookies.count,
  )
  instruments.total(
    'sojourn_rejected_cookies_total',
    'Cookies that opened no session, by reason',
    byLabel('reason', () => rejectedCookies),
  )
  instruments.gauge('sojourn_unauthenticated_connections', 'Unauthenticated connections, by listener', connections)
  instruments.total(
    'sojourn_unauthenticated_evicted_total',
    'Unauthenticated connections closed to make room for newer ones, by listener',
    byLabel('listener', listeners, ({ evicted }) => evicted),
  )
}
