/**
 * Checks that a region that has just started does not answer from stale data [CATCH-4]. Its first calls must reflect
 * the writes and ends that other regions acknowledged before the start.
 */
import { findMissingWrites, isApplied, mustRemain, sessionLogOf, violation } from '../world/expectations.js'
import type { Checker, History, Operation } from '../world/history.js'
import { keyOf } from '../world/users.js'

/** The time that links and catch-ups may need after a repair. */
const RECOVERY_MS = 15_000
/** Runs with slower networks or disks are skipped: a link or an answer may then take longer than a call waits. */
const MAX_DELAY_MS = 100
/** Only calls this soon after a start are checked. Other checkers cover later ones. */
const STARTUP_WINDOW_MS = 10_000

/** Checks only those starts, and takeovers of a shard, that have no other fault around them. */
export const checkStarts: Checker = function* (history) {
  if (history.moves || history.maxHealthyDelayMs > MAX_DELAY_MS) return
  for (const op of history.operations) {
    if (op.kind === 'create' || op.isCached || (op.seen === undefined && op.outcome !== 'absent')) continue
    // A call uses the local state after its own timeout, which can be shorter than a healthy link's delay.
    if (op.timeoutMs < MAX_DELAY_MS && op.returnedAt! - op.invokedAt >= op.timeoutMs) continue
    const startedAt = lastStartTimeOf(history, op)
    if (op.invokedAt > startedAt + STARTUP_WINDOW_MS || !hasNoOtherFaults(history, op, startedAt)) continue
    const description = describeMissedWrite(history, op, startedAt)
    if (description) {
      const sinceStart = `${(op.invokedAt - startedAt).toFixed(0)} ms after its start`
      yield violation(
        'CATCH-4',
        `${op.kind} in ${op.region} at ${op.invokedAt.toFixed(0)} ms, ${sinceStart}: ${description}`,
      )
    }
  }
}

/** Returns the time at which the region last opened the session's store or shard. */
const lastStartTimeOf = ({ incarnations, openings }: History, { region, invokedAt, session }: Operation): number => {
  const shardCount = 1 + Math.max(0, ...(openings ?? []).map(({ shard }) => shard))
  // The shards divide the range of keys evenly, so the first byte of the key selects the shard.
  const shard = Math.floor((Number.parseInt(keyOf(session.id ?? '').slice(0, 2), 16) * shardCount) / 256)
  const starts = openings?.filter((opening) => opening.shard === shard) ?? incarnations
  return starts.findLast((start) => start.region === region && start.at <= invokedAt)?.at ?? Number.NEGATIVE_INFINITY
}

/** True if the only recent fault was the stop before this start. */
const hasNoOtherFaults = ({ faultWindows }: History, op: Operation, startedAt: number): boolean =>
  faultWindows.every(
    ({ region, from, until, isStop }) =>
      from > op.returnedAt! || until + RECOVERY_MS < startedAt || (region === op.region && isStop && from <= startedAt),
  )

/** Describes an earlier write or end of another region that the call's answer does not reflect, if any. */
const describeMissedWrite = (history: History, op: Operation, startedAt: number): string | undefined => {
  const isRequiredAfterStart = (other: Operation) =>
    other.region !== op.region && isApplied(other) && other.returnedAt! < startedAt && mustRemain(history, other)
  const log = sessionLogOf(history, op.session)
  if (op.seen === undefined) {
    const creation = log.calls.find((other) => other.madeId === op.usedId && isRequiredAfterStart(other))
    const mayHaveEnded =
      op.kind === 'end' ||
      op.session.ownId ||
      log.possibleEnds(op.returnedAt!, op.usedId).length > 0 ||
      log.calls.some(({ hadWrongClock }) => hadWrongClock) ||
      op.wallHigh >= (creation?.seen?.expiresAt ?? 0) - 2 * history.maxClockErrorMs
    return mayHaveEnded ? undefined : `${op.session.name} is missing, which ${creation!.region} had made`
  }
  const end = log.certainEnds(startedAt, op.usedId).find(isRequiredAfterStart)
  if (end && isApplied(op)) return `${op.session.name} shows, which ${end.kind} had ended in ${end.region}`
  if (op.kind === 'rotate') return undefined
  const [firstMissing] = findMissingWrites(history, { op, seen: op.seen }, (_history, _observer, write) =>
    isRequiredAfterStart(write),
  )
  return firstMissing
}
