/**
 * Checks the near cache, in which a client keeps sessions locally [NET-5]. Every cached answer must be one that the
 * server gave earlier, and the session must not have changed longer ago than the cache's staleness limit.
 */

import { canonicalText } from '../world/canonical-text.js'
import { isApplied, sessionLogOf, violation } from '../world/expectations.js'
import type { Checker, CommitsSeen, History, Operation } from '../world/history.js'
import { keyOf } from '../world/users.js'

/** A margin for comparing times, because simultaneous events have no order. */
const MARGIN_MS = 1

export const nearCache: Checker = function* (history) {
  const { operations, clients } = history
  if (clients === undefined) return
  const answerTimes = new Map<string, number[]>()
  for (const { region, incarnation, id, shown, until } of clients.servedCalls) {
    if (shown === undefined || until === undefined) continue
    const answerKey = `${region} ${incarnation} ${id} ${shown}`
    answerTimes.set(answerKey, [...(answerTimes.get(answerKey) ?? []), until])
  }
  const commits = commitsByKey(clients.commits)
  for (const op of operations) {
    if (!op.isCached || op.seen === undefined) continue
    const shown = canonicalText(op.seen)
    const times = (answerTimes.get(`${op.region} ${op.incarnation} ${op.usedId} ${shown}`) ?? []).filter(
      (at) => at <= op.invokedAt,
    )
    const where = `the near cache of ${op.app} at ${op.invokedAt.toFixed(0)} ms gives ${op.session.name} as ${shown}`
    if (times.length === 0) yield violation('NET-5', `${where}, which ${op.region} never said`)
    else {
      const latest = Math.max(...times)
      const changed = commits
        .get(`${op.region} ${op.incarnation} ${keyOf(op.usedId!)}`)
        ?.find((at) => at > latest + MARGIN_MS && at < op.asOf! - MARGIN_MS)
      if (changed !== undefined)
        yield violation('NET-5', `${where}, which changed in ${op.region} at ${changed.toFixed(0)} ms`)
    }
    yield* cachedAfterEnd(history, op, where)
  }
}

/** Indexes the times of commits by region, process and session key. */
const commitsByKey = (commits: readonly CommitsSeen[]): Map<string, number[]> => {
  const byKey = new Map<string, number[]>()
  for (const { at, region, incarnation, keys } of commits)
    for (const key of keys) {
      const name = `${region} ${incarnation} ${key}`
      byKey.set(name, [...(byKey.get(name) ?? []), at])
    }
  return byKey
}

/**
 * After a connection has reported the end of a session, the client must not return earlier data of it. An `end` that
 * found no session, or used a superseded id, does not count.
 */
const cachedAfterEnd = function* (history: History, op: Operation, where: string) {
  const ended = sessionLogOf(history, op.session).all.find(
    (other) =>
      ((other.kind === 'end' && other.wasAlive === true) ||
        (other.kind === 'rotate' && (op.session.ownId || other.usedId === op.usedId))) &&
      isApplied(other) &&
      other.connection === op.connection &&
      other.returnedAt! < op.invokedAt,
  )
  if (ended) yield violation('NET-5', `${where}, whose end it had heard of at ${ended.returnedAt!.toFixed(0)} ms`)
}
