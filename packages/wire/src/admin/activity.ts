/**
 * The JSON shapes of the admin API's time series: calls, replication lag and session counts, which the console charts.
 * Times are milliseconds since the epoch.
 */

import { finiteNumber, type JsonOf, list, maybe, record, struct, text, wholeNumber } from '../json.js'
import { adminStatus } from './status.js'

const count = wholeNumber()

/** The numbers of sessions that were created, were ended or expired in a period, in any region. */
const lifecycleCounts = { created: count, ended: count, expired: count }

const callFigures = struct({
  count,
  errors: count,
  /** A histogram of durations, keyed by each bucket's upper bound in seconds. Empty buckets are omitted. */
  seconds: record(count),
})

/** The figures of one region for one second. */
const sample = struct({
  /** The end of the second. */
  at: count,
  /** By the name of the call. */
  calls: record(callFigures),
  /** For each peer, the age in milliseconds of the oldest commit that it has not acknowledged. */
  lag: record(finiteNumber),
  /**
   * The live sessions, and the share of the region's shards in which they were counted. The share is below 1 during a
   * handover, and if the process that counted the others has left since.
   */
  live: maybe(struct({ sessions: count, share: finiteNumber })),
  ...lifecycleCounts,
})

const resources = struct({
  /** The host name and the process id. */
  host: text(),
  /** Resident memory, and the memory limit of the container or machine. */
  memory: struct({ bytes: count, limitBytes: count }),
  /** The size of the store, and the space on its file system. Undefined without a data directory. */
  disk: maybe(struct({ bytes: count, freeBytes: finiteNumber, totalBytes: finiteNumber })),
})

export const activity = struct({ samples: list(sample), servers: list(resources) })

export const sessionFigures = struct({ live: count, ...lifecycleCounts })

export const history = struct({
  stepMs: count,
  /** The steps of the last 24 hours, oldest first. */
  steps: list(
    struct({
      /** The end of the step. */
      at: count,
      /** Undefined if no server recorded the whole step. */
      figures: maybe(sessionFigures),
      /** The lowest and highest figures within half an hour of the same time a week earlier. */
      lastWeek: maybe(struct({ low: sessionFigures, high: sessionFigures })),
    }),
  ),
})

/** An event of the admin API's `/live` stream. */
const regionUpdate = struct({
  region: text(),
  status: maybe(adminStatus),
  /** The samples since the previous event. Undefined if the region runs a version without them. */
  activity: maybe(activity),
  /** The reason for a missing status. */
  why: maybe(text()),
})

export type Activity = JsonOf<typeof activity>
export type ActivitySample = JsonOf<typeof sample>
export type CallFigures = JsonOf<typeof callFigures>
export type SessionFigures = JsonOf<typeof sessionFigures>
export type RegionUpdate = JsonOf<typeof regionUpdate>
