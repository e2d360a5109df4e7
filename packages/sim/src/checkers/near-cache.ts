/**
 * Checks the near cache, in which a client keeps sessions locally [NET-5]. Every cached answer must be one that the
 * server gave earlier, and the session must not have changed longer ago than the cache's staleness limit.
 */

import { canonicalText } from '../world/canonical-text.js'
import { isApplied, sessionLogOf, violation } from '../world/expectations.js'
import type { Checker, CommitRecord, History, Operation } from '../world/history.js'
import { keyOf } from '../world/users.js'

/** A margin for comparing times, because simultaneous events have no order. */
const MARGIN_MS = 1

export const checkNearCache: Checker = function* (history) {
  const { operations, clients } = history
  if (clients === undefined) return
  // The times at which each start of a server gave each distinct answer.
  const answerTimes = new Map<string, number[]>()
  for (const { region, incarnation, id, answerText, until } of clients.servedCalls) {
    if (answerText === undefined || until === undefined) continue
    const answerKey = `${region} ${incarnation} ${id} ${answerText}`
    answerTimes.getOrInsert(answerKey, []).push(until)
  }
  const commitTimes = indexCommitTimes(clients.commits)
  for (const op of operations) {
    if (!op.isCached || op.seen === undefined) continue
    const answerText = canonicalText(op.seen)
    const servedTimes = (answerTimes.get(`${op.region} ${op.incarnation} ${op.usedId} ${answerText}`) ?? []).filter(
      (at) => at <= op.invokedAt,
    )
    const description = `the near cache of ${op.app} at ${op.invokedAt.toFixed(0)} ms gives ${op.session.name} as ${answerText}`
    if (servedTimes.length === 0) yield violation('NET-5', `${description}, which ${op.region} never said`)
    else {
      const lastServedAt = Math.max(...servedTimes)
      // The cached answer is too old if the session changed after the server last gave it, and before `asOf`.
      const changedAt = commitTimes
        .get(`${op.region} ${op.incarnation} ${keyOf(op.usedId!)}`)
        ?.find((at) => at > lastServedAt + MARGIN_MS && at < op.asOf! - MARGIN_MS)
      if (changedAt !== undefined)
        yield violation('NET-5', `${description}, which changed in ${op.region} at ${changedAt.toFixed(0)} ms`)
    }
    yield* findCachedAfterEnd(history, op, description)
  }
}

/** Indexes the times of commits by region, start of its process, and session key. */
const indexCommitTimes = (commits: readonly CommitRecord[]): Map<string, number[]> => {
  const timesByKey = new Map<string, number[]>()
  for (const { at, region, incarnation, keys } of commits)
    for (const key of keys) {
      const indexKey = `${region} ${incarnation} ${key}`
      timesByKey.getOrInsert(indexKey, []).push(at)
    }
  return timesByKey
}

/**
 * Reports a cached answer for a session whose end the same connection had already reported. An `end` that found no
 * session, or used a superseded id, does not count.
 */
const findCachedAfterEnd = function* (history: History, op: Operation, description: string) {
  const endingCall = sessionLogOf(history, op.session).calls.find(
    (other) =>
      ((other.kind === 'end' && other.wasAlive === true) ||
        (other.kind === 'rotate' && (op.session.ownId || other.usedId === op.usedId))) &&
      isApplied(other) &&
      other.connection === op.connection &&
      other.returnedAt! < op.invokedAt,
  )
  if (endingCall)
    yield violation('NET-5', `${description}, whose end it had heard of at ${endingCall.returnedAt!.toFixed(0)} ms`)
}
