/**
 * Checks *moves*, which take a region to another storage location, and *splits*, which give it more shards. Both copy
 * the region's sessions into a new *store*.
 * - A region runs in only one store at a time [MOVE-3], and leaves no sessions in the old one [MOVE-4].
 * - In a run without faults (`isCalm`), a move neither fails calls [MOVE-2] nor interrupts links for long [MOVE-7].
 */

import type { LocationUse, MovesHistory } from '../moves/history.js'
import { violation } from '../world/expectations.js'
import type { Checker, History, Operation } from '../world/history.js'

/** The longest time that a move may delay a call in a run without faults. */
const MAX_WAIT_MS = 2_000
const MAX_LINK_PAUSE_MS = 5_000

/** Errors with which a process may fail to start during faults. */
const TRANSIENT_ERRORS = ['STORE_FAILED', 'STORE_FENCED', 'UNAVAILABLE']
/** Errors for a process whose options name a location or shard count that the region no longer has. */
const OUTDATED_OPTION_ERRORS = ['STORE_MOVED', 'INVALID_OPTION']

/** A move that never completes is reported by the convergence checker instead. */
export const checkMoves: Checker = function* (history) {
  if (history.moves === undefined) return
  const { replicaOpenings, lastAppends } = history.moves
  // After the operator undoes a move, the old store is valid again. So each period between undos is checked separately.
  for (const undoCount of new Set(replicaOpenings.map((opening) => opening.undoCount))) {
    const isInSamePeriod = (use: LocationUse) => use.undoCount === undoCount
    yield* findUsesOfOldStores(replicaOpenings.filter(isInSamePeriod), lastAppends.filter(isInSamePeriod))
  }
  yield* findUnexplainedStarts(history.moves)
  for (const [region, rowCount] of Object.entries(history.disagreement ? {} : history.moves.leftoverRows))
    if (rowCount > 0) yield violation('MOVE-4', `${region} has left ${rowCount} rows of sessions in its earlier places`)
  if (history.moves.isCalm) yield* findServiceInterruptions(history, history.moves)
}

/**
 * Reports replicas that opened, and journal entries that were accepted, in a store after its child shard had begun to
 * run.
 */
const findUsesOfOldStores = function* (openings: readonly LocationUse[], appends: readonly LocationUse[]) {
  const firstOpeningPerStore = openings.filter(
    (opening, index) => openings.findIndex(({ storeName }) => storeName === opening.storeName) === index,
  )
  for (const [uses, verb] of [
    [openings, 'ran'],
    [appends, 'wrote to'],
  ] as const)
    for (const { region, storeName, shard, incarnation, from } of uses) {
      const storeIndex = firstOpeningPerStore.findIndex((opening) => opening.storeName === storeName)
      const childShard =
        storeIndex < 0
          ? undefined
          : firstOpeningPerStore.slice(storeIndex + 1).find((opening) => opening.region === region)
      if (childShard && from > childShard.until)
        yield violation(
          'MOVE-3',
          `process ${incarnation} ${verb} shard ${shard} in ${storeName} at ${from.toFixed(0)} ms, and ${region} has run in ${childShard.storeName} since ${childShard.until.toFixed(0)} ms`,
        )
    }
}

/** Reports processes that failed to start without a reason, or that started with outdated options. */
const findUnexplainedStarts = function* ({ starts, isCalm }: MovesHistory) {
  for (const { process, at, kind, error } of starts) {
    const description = `${process} at ${at.toFixed(0)} ms`
    // `kind` says which options the process was given: see `Rollout` in moves/plan.ts.
    const allowedCodes = [
      ...(isCalm ? [] : TRANSIENT_ERRORS),
      ...(kind === 'forward' || (isCalm && kind !== 'stale') ? [] : OUTDATED_OPTION_ERRORS),
      ...(kind === 'spoilt' ? ['STORE_CORRUPT'] : []),
    ]
    if (error && !allowedCodes.includes(error.code))
      yield violation('MOVE-3', `${description} does not start: ${error.code}: ${error.message}`)
    if (!error && kind === 'stale')
      yield violation('MOVE-4', `${description} opens with the options from before the move`)
  }
}

/** Checks that, without faults, calls that need no other region succeed in time, and links pause only briefly. */
const findServiceInterruptions = function* (
  { operations, options }: History,
  { accountCalls, linkPause }: MovesHistory,
) {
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
    const description = `${kind} in ${region} at ${from.toFixed(0)} ms`
    if (code !== undefined && code !== 'SUBJECT_LIMIT') yield violation('MOVE-2', `${description} came to ${code}`)
    if (until - from > MAX_WAIT_MS) yield violation('MOVE-2', `${description} took ${(until - from).toFixed(0)} ms`)
  }
  if (linkPause.ms > MAX_LINK_PAUSE_MS)
    yield violation('MOVE-7', `${linkPause.what}, had no link for ${linkPause.ms} ms`)
}

/** Returns the error code or outcome of a failed call; undefined if it succeeded. */
const failureOf = ({ outcome, code }: Operation): string | undefined =>
  outcome === 'ok' || outcome === 'absent' ? undefined : (code ?? outcome)
