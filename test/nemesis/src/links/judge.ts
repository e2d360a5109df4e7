import type { Survey } from '../app/probe.js'
import { inSeconds, percentile, sum } from '../numbers.js'
import { bytesPerMsOf } from '../wan.js'

const pairsOf = (survey: Survey) =>
  Object.entries(survey).flatMap(([region, shards]) =>
    Object.keys(survey)
      .filter((peer) => peer !== region)
      .map((peer) => ({ region, peer, links: shards.map(({ links }) => links[peer]) })),
  )

/** Names a shard that does not run, or a link that is down. Undefined if there is none. */
export const whyNotLinked = (survey: Survey, shardCount: number): string | undefined => {
  for (const [region, { length }] of Object.entries(survey))
    if (length !== shardCount) return `${region} runs ${length} of ${shardCount} shards`
  for (const { region, peer, links } of pairsOf(survey)) {
    const down = links.filter((link) => link?.state !== 'live' && link?.state !== 'lagging').length
    if (down > 0) return `${down} of ${shardCount} links from ${region} to ${peer} are down`
  }
  return undefined
}

/**
 * Names a backlog. Undefined if all links are in sync.
 *
 * Under steady traffic, some commits are always in flight, so a link is in sync when few are missing. The arrival of a
 * fresh write would prove nothing, because it can overtake a backlog. Nor would the state `live`, which only says how
 * the sender reads its commits.
 * @param slack the number of commits that may be missing
 */
export const whyNotInSync = (survey: Survey, shardCount: number, slack: number): string | undefined => {
  const unlinked = whyNotLinked(survey, shardCount)
  if (unlinked) return unlinked
  for (const { region, peer, links } of pairsOf(survey)) {
    const unacked = sum(links.map((link) => link!.unacked))
    if (unacked > slack) return `${peer} has not acknowledged ${unacked} commits of ${region}`
    const toReceive = sum(links.map((link) => link!.toReceive ?? Number.NaN))
    if (Number.isNaN(toReceive)) return `${peer} has not reported to ${region}`
    if (toReceive > slack) return `${region} lacks ${toReceive} commits of ${peer}`
  }
  const counts = Object.values(survey).map((shards) => sum(shards.map(({ sessions }) => sessions)))
  return Math.max(...counts) - Math.min(...counts) > slack
    ? `the regions have ${counts.join(', ')} sessions`
    : undefined
}

export const SLOW_MS = 300

/** The time from the return of a link until it is in sync. Bytes are those of one direction. */
export interface CatchUpFigures {
  readonly ms: number
  /** The changes before the link returned, and since. */
  readonly backlogBytes: number
  readonly writtenBytes: number
  readonly wireBytes: number
}

export interface Outcome {
  readonly name: string
  readonly regions: number
  readonly mbit: number
  /** The longest wait for links to get in sync, and for a logout. */
  readonly maxWaitMs: number
  /** From the end of the fault. Undefined if the links did not get in sync. */
  readonly inSyncMs: number | undefined
  readonly wireBytes: number
  /** The size of the changes, once for each region that had to receive them. */
  readonly changedBytes: number
  /** Infinite for a logout that did not arrive. */
  readonly logoutsMs: readonly number[]
  readonly requests: number
  readonly failed: number
  /** The requests that took more than {@link SLOW_MS}. Undefined if they were not timed. */
  readonly slow?: number
  readonly catchUp?: CatchUpFigures | undefined
  /** The durations of the requests of users who alternate between regions. */
  readonly tripsMs?: readonly number[]
  /** Answers that broke a promise, and sessions in which a region differed from the ledger afterwards. */
  readonly wrong: number
}

/** A failed request is only counted: its user was told. */
export const hasPassed = ({ inSyncMs, wrong }: Outcome): boolean => inSyncMs !== undefined && wrong === 0

const line = (cells: readonly (string | number)[]): string => `| ${cells.join(' | ')} |`
const megabytes = (bytes: number): string => `${(bytes / 1e6).toFixed(bytes < 1e6 ? 2 : 1)} MB`

const COLUMNS = [
  'situation',
  'regions',
  'Mbit/s',
  'in sync after',
  'on the wire / changed',
  'logout: median / slowest',
  'failed requests',
  `over ${SLOW_MS} ms`,
  'wrong',
]

export const HEADER = `${line(COLUMNS)}\n|${'---|'.repeat(COLUMNS.length)}`

/** Compares a catch-up with the time of its backlog on the spare bandwidth. */
const describeCatchUp = ({ ms, backlogBytes, writtenBytes, wireBytes }: CatchUpFigures, mbit: number): string => {
  const idealMs = backlogBytes / (bytesPerMsOf(mbit) - writtenBytes / ms)
  const rate = (bytes: number) => `${Math.round(bytes / ms)} kB/s`
  return `linked for ${inSeconds(ms)}, ${(ms / idealMs).toFixed(2)}× the ideal; ${rate(writtenBytes)} written, ${rate(wireBytes)} sent`
}

export const rowOf = (outcome: Outcome): string => {
  const {
    name,
    regions,
    mbit,
    maxWaitMs,
    inSyncMs,
    wireBytes,
    changedBytes,
    logoutsMs,
    catchUp,
    tripsMs = [],
  } = outcome
  const slowTrips = `, and ${tripsMs.filter((ms) => ms > SLOW_MS).length} of ${tripsMs.length} trips`
  const wait = (ms: number) => (Number.isFinite(ms) ? inSeconds(ms) : `> ${Math.round(maxWaitMs / 1_000)} s`)
  return line([
    name,
    regions,
    mbit,
    `${wait(inSyncMs ?? Number.POSITIVE_INFINITY)}${catchUp ? ` (${describeCatchUp(catchUp, mbit)})` : ''}`,
    `${megabytes(wireBytes)} / ${megabytes(changedBytes)} (${(wireBytes / changedBytes).toFixed(1)}×)`,
    logoutsMs.length > 0 ? [0.5, 1].map((share) => wait(percentile(logoutsMs, share))).join(' / ') : '–',
    `${outcome.failed} of ${outcome.requests.toLocaleString('en-US')}`,
    `${outcome.slow ?? '–'}${tripsMs.length > 0 ? slowTrips : ''}`,
    outcome.wrong,
  ])
}
