/**
 * Checks the history of a round with the simulator's checkers, which allow for these losses:
 * - `empty` may lose the writes that only this region had acknowledged since all regions were last in sync, and
 *   `restore` those of them that were made after the backup. Until it has caught up, the region need not show them.
 * - A write at `majority` or `all` survives both, because the next loss waits until all regions are in sync (watch.ts).
 * - No other fault may lose an acknowledged write. That includes a kill, whatever `fsync` says.
 * - During `clock`, the deadlines of the sessions that were used are ignored.
 *
 * After `QUORUM_UNMET`, a write is durable in one region. After `CONNECTION_LOST` or `TIMEOUT`, a server may have made
 * it, but not twice. A call that fails with any other code has had no effect.
 */

import {
  boundsOf,
  CHECKERS,
  type FaultWindow,
  type FinalState,
  type History,
  type Operation,
  type Violation,
} from '@sojourn/sim'
import { REGIONS } from '../wires.js'
import { MAX_LIFETIME_MS, PURGE_GRACE_MS } from './schedule.js'

/** The usual delay on a machine with other load, milliseconds. */
const USUAL_DELAY_MS = 150
/** The tolerance for clocks. All regions use the same one, unless it is changed. Milliseconds. */
const MAX_CLOCK_ERROR_MS = 500

/** Errors that users may get during faults. */
const EXPECTED_CODES: ReadonlySet<string> = new Set([
  'QUORUM_UNMET',
  'SESSION_NOT_FOUND',
  'SESSION_EXISTS',
  'OVERLOADED',
  'TIMEOUT',
  'CONNECTION_LOST',
  'UNAVAILABLE',
  'REPLICA_CLOSED',
])

export type Round = Pick<
  History,
  | 'operations'
  | 'sessions'
  | 'losses'
  | 'faultWindows'
  | 'incarnations'
  | 'samples'
  | 'unexpectedErrors'
  | 'disagreement'
  | 'clocksStepped'
> & {
  readonly settledStates: readonly FinalState[] | undefined
  readonly cuts: readonly FaultWindow[]
  /** Regions with a full disk. */
  readonly filled: ReadonlySet<string>
}

export const judge = ({ cuts, filled, ...round }: Round): Violation[] => {
  const history: History = {
    ...round,
    changes: [],
    statesAfterExpiry: undefined,
    bounds: boundsOf(REGIONS.length - 1),
    maxHealthyDelayMs: USUAL_DELAY_MS,
    maxClockErrorMs: MAX_CLOCK_ERROR_MS,
    purgeGraceMs: PURGE_GRACE_MS,
    maxLifetimeMs: MAX_LIFETIME_MS,
  }
  return [
    ...impossibleQuorums(round.operations, cuts),
    ...CHECKERS.flatMap((check) => [...check(history)]),
    ...strangeErrors(round.operations, filled),
  ]
}

/** Calls that always need an answer of a peer for their quorum. Others may change nothing, and then need none. */
const ASKING_PEERS: ReadonlySet<string> = new Set(['create', 'add', 'increment', 'get'])

/** Reports calls that met a quorum although their region was cut off from all others from their start to their end. */
const impossibleQuorums = function* (operations: readonly Operation[], cuts: Round['cuts']): Iterable<Violation> {
  for (const { kind, level, need, outcome, region, invokedAt, returnedAt } of operations) {
    if (outcome !== 'ok' || need < 2 || !ASKING_PEERS.has(kind)) continue
    const cutWays = cuts.flatMap(({ from, until, ways }) => (from < invokedAt && returnedAt! < until ? ways : []))
    if (REGIONS.every((peer) => peer === region || cutWays.includes(`${region}>${peer}`)))
      yield {
        rule: 'QUO-1',
        what: `${kind} at ${level} succeeded at ${invokedAt.toFixed(0)} ms, while ${region} was cut off`,
      }
  }
}

/** Reports errors that no fault explains. */
const strangeErrors = function* (operations: readonly Operation[], filled: ReadonlySet<string>): Iterable<Violation> {
  const seen = new Set<string>()
  for (const { code, region, kind, invokedAt } of operations) {
    if (code === undefined || EXPECTED_CODES.has(code)) continue
    if (code === 'STORE_FAILED' && filled.has(region)) continue
    if (seen.has(`${region} ${code}`)) continue
    seen.add(`${region} ${code}`)
    yield { rule: 'NET-1', what: `${kind} in ${region} at ${invokedAt.toFixed(0)} ms failed with ${code}` }
  }
}
