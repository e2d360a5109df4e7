/**
 * Checks moves and splits of regions. A region runs in only one location at a time [MOVE-3], and leaves no sessions in
 * the old one [MOVE-4]. Without faults, a move neither fails calls [MOVE-2] nor interrupts links for long [MOVE-7]. A
 * split increases a region's shard count. A store holds the shards of one location, and each split creates a new store.
 */

import type { LocationUse, MovesHistory } from '../moves/history.js'
import { violation } from '../world/expectations.js'
import type { Checker, History, Operation } from '../world/history.js'

const MAX_WAIT_MS = 2_000
const MAX_LINK_PAUSE_MS = 5_000

/** Errors with which a process may fail to start during faults. */
const TRANSIENT_ERRORS = ['STORE_FAILED', 'STORE_FENCED', 'UNAVAILABLE']
/** Errors for a process whose options name a location or shard count that the region no longer has. */
const REFUSALS = ['STORE_MOVED', 'INVALID_OPTION']

/** A move that never completes is reported by the convergence checker instead. */
export const checkMoves: Checker = function* (history) {
  if (history.moves === undefined) return
  const { replicaOpenings, lastAppends } = history.moves
  for (const undos of new Set(replicaOpenings.map((run) => run.undoCount))) {
    const isInSamePeriod = (use: LocationUse) => use.undoCount === undos
    yield* usesOfOldLocations(replicaOpenings.filter(isInSamePeriod), lastAppends.filter(isInSamePeriod))
  }
  yield* unexplainedStarts(history.moves)
  for (const [region, rows] of Object.entries(history.disagreement ? {} : history.moves.leftoverRows))
    if (rows > 0) yield violation('MOVE-4', `${region} has left ${rows} rows of sessions in its earlier places`)
  if (history.moves.isCalm) yield* serviceInterruptions(history, history.moves)
}

/** Once a replica has run in a new location, no earlier one may open a replica or accept an entry, until an undo. */
const usesOfOldLocations = function* (runs: readonly LocationUse[], entries: readonly LocationUse[]) {
  const firstRunPerStore = runs.filter(
    (run, at) => runs.findIndex(({ storeName }) => storeName === run.storeName) === at,
  )
  for (const [uses, what] of [
    [runs, 'ran'],
    [entries, 'wrote to'],
  ] as const)
    for (const { region, storeName, shard, incarnation, from } of uses) {
      const storeIndex = firstRunPerStore.findIndex((each) => each.storeName === storeName)
      const successor =
        storeIndex < 0 ? undefined : firstRunPerStore.slice(storeIndex + 1).find((each) => each.region === region)
      if (successor && from > successor.until)
        yield violation(
          'MOVE-3',
          `process ${incarnation} ${what} shard ${shard} in ${storeName} at ${from.toFixed(0)} ms, and ${region} has run in ${successor.storeName} since ${successor.until.toFixed(0)} ms`,
        )
    }
}

/** Reports processes that failed to start without a reason, or that started with outdated options. */
const unexplainedStarts = function* ({ starts, isCalm }: MovesHistory) {
  for (const { process, at, kind, error } of starts) {
    const when = `${process} at ${at.toFixed(0)} ms`
    const allowed = [
      ...(isCalm ? [] : TRANSIENT_ERRORS),
      ...(kind === 'forward' || (isCalm && kind !== 'stale') ? [] : REFUSALS),
      ...(kind === 'spoilt' ? ['STORE_CORRUPT'] : []),
    ]
    if (error && !allowed.includes(error.code))
      yield violation('MOVE-3', `${when} does not start: ${error.code}: ${error.message}`)
    if (!error && kind === 'stale') yield violation('MOVE-4', `${when} opens with the options from before the move`)
  }
}

/** Checks that, without faults, calls that need no other region succeed in time, and links pause only briefly. */
const serviceInterruptions = function* ({ operations, options }: History, { accountCalls, linkPause }: MovesHistory) {
  const calls = [
    ...operations.flatMap((op) =>
      op.need > 1 ? [] : { ...op, from: op.invokedAt, until: op.returnedAt, code: failureOf(op) },
    ),
    ...accountCalls.flatMap(({ step: { call, region, write }, from, until, code }) =>
      call === 'read' || write !== 'local' ? [] : { kind: call, region, from, until, code },
    ),
    ...(options?.batches ?? []).flatMap(({ step: { region }, from, replies }) =>
      replies.flatMap((reply) => ('code' in reply ? { kind: 'errand', region, from, until: from, ...reply } : [])),
    ),
  ]
  for (const { kind, region, from, until = Number.POSITIVE_INFINITY, code } of calls) {
    const what = `${kind} in ${region} at ${from.toFixed(0)} ms`
    if (code !== undefined && code !== 'SUBJECT_LIMIT') yield violation('MOVE-2', `${what} came to ${code}`)
    if (until - from > MAX_WAIT_MS) yield violation('MOVE-2', `${what} took ${(until - from).toFixed(0)} ms`)
  }
  if (linkPause.ms > MAX_LINK_PAUSE_MS)
    yield violation('MOVE-7', `${linkPause.what}, had no link for ${linkPause.ms} ms`)
}

/** Returns the error code or outcome of a failed call; undefined if it succeeded. */
const failureOf = ({ outcome, code }: Operation): string | undefined =>
  outcome === 'ok' || outcome === 'absent' ? undefined : (code ?? outcome)
