/**
 * Checks optional features in regions of several processes: the limit of sessions per subject [SUBJ-2], event sinks
 * [EVENT-1], non-owners (scripts and commands, which should run no shards) [GUEST-1], and restores [BACKUP-3].
 */

import { isNonOwner } from '../processes/plan.js'
import { violation } from '../world/expectations.js'
import type { Checker, History } from '../world/history.js'
import { keyOf } from '../world/users.js'

export const regionOptions: Checker = function* (history) {
  if (history.options === undefined) return
  yield* exceededLimits(history)
  yield* missingEvents(history)
  yield* nonOwnersWithShards(history)
  yield* restoredEnds(history)
}

/** After the regions have settled, the shared subject must not have more sessions than `maxPerSubject`. */
const exceededLimits = function* ({ options, unsettled }: History) {
  const { maxPerSubject = Number.POSITIVE_INFINITY, sharedSubject } = options!
  for (const [region, { length }] of Object.entries(unsettled ? {} : sharedSubject))
    if (length > maxPerSubject)
      yield violation('SUBJ-2', `a subject has ${length} sessions in ${region}, and ${maxPerSubject} are allowed`)
}

/**
 * Creations and ends must reach their region's sink, unless the region lost data or a non-owner without the sink ran a
 * shard.
 */
const missingEvents = function* ({ options, operations, openings, losses, unsettled }: History) {
  for (const [region, events] of Object.entries((!unsettled && options!.events) || {})) {
    if (losses.some((loss) => loss.region === region)) continue
    if (openings!.some((opening) => opening.region === region && isNonOwner(opening.role))) continue
    for (const op of operations) {
      if (op.region !== region || op.outcome !== 'ok' || op.session.ownId) continue
      const event = op.kind === 'create' ? `created ${keyOf(op.madeId!)}` : op.wasAlive && `ended ${keyOf(op.usedId!)}`
      if (event && !events.has(event))
        yield violation(
          'EVENT-1',
          `${op.kind} ${op.session.name} in ${region} at ${op.invokedAt.toFixed(0)} ms has no event`,
        )
    }
  }
}

/**
 * A non-owner may run a shard only while no app is available. Apps are available before the first fault and at the end,
 * but a script may keep a shard that it took over.
 */
const nonOwnersWithShards = function* ({ openings, faultWindows, unsettled }: History) {
  const last = new Map(openings!.map((opening) => [`${opening.region} ${opening.shard}`, opening]))
  for (const opening of openings!.filter(({ role }) => isNonOwner(role))) {
    const { region, shard, role, at } = opening
    const isBeforeFaults = !faultWindows.some((faultWindow) => faultWindow.region === region && faultWindow.from <= at)
    const stays = role === 'command' && !unsettled && last.get(`${region} ${shard}`) === opening
    if (isBeforeFaults || stays)
      yield violation('GUEST-1', `a ${role} runs shard ${shard} of ${region} beside an app, from ${at.toFixed(0)} ms`)
  }
}

/** A restored region must not return a session whose end the other region holds. */
const restoredEnds = function* ({ losses, operations }: History) {
  for (const { region, at } of losses.filter(({ what }) => what === 'restore')) {
    if (losses.some((loss) => loss.region !== region)) continue
    const ends = operations.filter(
      (op) => op.kind === 'end' && op.outcome === 'ok' && op.wasAlive && op.need === op.members && op.returnedAt! < at,
    )
    for (const op of operations)
      if (
        op.region === region &&
        op.invokedAt > at &&
        op.seen &&
        !op.session.ownId &&
        ends.some(({ session }) => session === op.session)
      )
        yield violation(
          'BACKUP-3',
          `${op.kind} in the restored ${region} at ${op.invokedAt.toFixed(0)} ms shows ${op.session.name}, which had ended`,
        )
  }
}
