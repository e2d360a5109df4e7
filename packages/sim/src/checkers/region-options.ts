/**
 * Checks optional features in regions of several processes: the limit of sessions per subject [SUBJ-2], event sinks
 * [EVENT-1], non-owners (scripts and commands, which should run no shards) [GUEST-1], and restores [BACKUP-3].
 */

import { isNonOwner } from '../processes/plan.js'
import { violation } from '../world/expectations.js'
import type { Checker, History } from '../world/history.js'
import { keyOf } from '../world/users.js'

export const checkRegionOptions: Checker = function* (history) {
  if (history.options === undefined) return
  yield* findExceededLimits(history)
  yield* findMissingEvents(history)
  yield* findNonOwnersWithShards(history)
  yield* findRevivalsAfterRestore(history)
}

/**
 * Reports regions in which, after settling, the subject that all batches share has more than `maxPerSubject` sessions.
 */
const findExceededLimits = function* ({ options, disagreement }: History) {
  const { maxPerSubject = Number.POSITIVE_INFINITY, sharedSubjectHandles } = options!
  for (const [region, { length: sessionCount }] of Object.entries(disagreement ? {} : sharedSubjectHandles))
    if (sessionCount > maxPerSubject)
      yield violation('SUBJ-2', `a subject has ${sessionCount} sessions in ${region}, and ${maxPerSubject} are allowed`)
}

/**
 * Reports creations and ends that did not reach their region's sink. A region is skipped if it lost data, or if a
 * non-owner, which has no sink, ran one of its shards.
 */
const findMissingEvents = function* ({ options, operations, openings, losses, disagreement }: History) {
  for (const [region, events] of Object.entries((!disagreement && options!.events) || {})) {
    if (losses.some((loss) => loss.region === region)) continue
    if (openings!.some((opening) => opening.region === region && isNonOwner(opening.role))) continue
    for (const op of operations) {
      if (op.region !== region || op.outcome !== 'ok' || op.session.ownId) continue
      const expectedEvent =
        op.kind === 'create' ? `created ${keyOf(op.madeId!)}` : op.wasAlive && `ended ${keyOf(op.usedId!)}`
      if (expectedEvent && !events.has(expectedEvent))
        yield violation(
          'EVENT-1',
          `${op.kind} ${op.session.name} in ${region} at ${op.invokedAt.toFixed(0)} ms has no event`,
        )
    }
  }
}

/**
 * Reports non-owners that ran a shard although an app was available. Apps are available before the first fault and at
 * the end. A command must then have returned its shards, but a script may keep them.
 */
const findNonOwnersWithShards = function* ({ openings, faultWindows, disagreement }: History) {
  const lastOpenings = new Map(openings!.map((opening) => [`${opening.region} ${opening.shard}`, opening]))
  for (const { region } of openings!.filter(({ role }) => role === 'caller'))
    yield violation('GUEST-4', `a process of ${region} with runsShards: false has opened a shard`)
  for (const opening of openings!.filter(({ role }) => isNonOwner(role))) {
    const { region, shard, role, at } = opening
    const isBeforeFaults = !faultWindows.some((faultWindow) => faultWindow.region === region && faultWindow.from <= at)
    const keepsShard = role === 'command' && !disagreement && lastOpenings.get(`${region} ${shard}`) === opening
    if (isBeforeFaults || keepsShard)
      yield violation('GUEST-1', `a ${role} runs shard ${shard} of ${region} beside an app, from ${at.toFixed(0)} ms`)
  }
}

/**
 * Reports sessions that a restored region returns although all regions had acknowledged their end before the restore.
 */
const findRevivalsAfterRestore = function* ({ losses, operations }: History) {
  for (const { region, at } of losses.filter(({ cause }) => cause === 'restore')) {
    if (losses.some((loss) => loss.region !== region)) continue
    const replicatedEnds = operations.filter(
      (op) => op.kind === 'end' && op.outcome === 'ok' && op.wasAlive && op.need === op.members && op.returnedAt! < at,
    )
    for (const op of operations)
      if (
        op.region === region &&
        op.invokedAt > at &&
        op.seen &&
        !op.session.ownId &&
        replicatedEnds.some(({ session }) => session === op.session)
      )
        yield violation(
          'BACKUP-3',
          `${op.kind} in the restored ${region} at ${op.invokedAt.toFixed(0)} ms shows ${op.session.name}, which had ended`,
        )
  }
}
