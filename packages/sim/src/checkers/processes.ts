/**
 * Checks regions that consist of several processes. Only the current owner of a shard may write to it [PROC-4], and the
 * processes must behave like one: no answer is older than an earlier answer of the same region [PROC-1].
 */
import {
  answersWithData,
  isApplied,
  isLostBetween,
  mayBePurged,
  sessionLogOf,
  violation,
} from '../world/expectations.js'
import type { Checker, History, Observation, ObservedSession, Operation, ShardOpening } from '../world/history.js'

export const checkProcesses: Checker = function* (history) {
  if (history.openings === undefined) return
  yield* findWritesOfFormerOwners(history.openings)
  const answers = answersWithData(history)
  for (const session of history.sessions) {
    const sessionAnswers = answers.filter(({ op }) => op.session === session)
    yield* findStaleAnswers(history, session, sessionAnswers)
  }
}

/** Checks that no update is lost within a region, whether a process or a client has made it [PROC-1]. */
export const checkUpdates: Checker = function* (history) {
  if (history.openings === undefined && history.clients === undefined) return
  for (const session of history.sessions) yield* findLostUpdates(history, session)
}

/** Reports writes that a shard accepted from its former owner after another process had opened it. */
const findWritesOfFormerOwners = function* (openings: readonly ShardOpening[]) {
  const lastOpenings = new Map<string, ShardOpening>()
  for (const opening of openings) {
    const { storeName, shard, incarnation, at } = opening
    const name = `shard ${shard} of ${storeName}`
    const formerOpening = lastOpenings.get(name)
    lastOpenings.set(name, opening)
    if (formerOpening?.lastWriteAt !== undefined && formerOpening.lastWriteAt > at)
      yield violation(
        'PROC-4',
        `${name} was opened by process ${incarnation} at ${at.toFixed(0)} ms, and accepted a write of process ${formerOpening.incarnation} at ${formerOpening.lastWriteAt.toFixed(0)} ms`,
      )
  }
}

/** An answer that a user received from any process. */
interface Answer {
  readonly op: Operation
  readonly seen: Observation
}

/** Reports two updates in one region that both replaced the same value: the later one did not see the earlier one. */
const findLostUpdates = function* (history: History, session: ObservedSession) {
  const updateByReadValue = new Map<string, Operation>()
  for (const op of sessionLogOf(history, session).writes) {
    if (op.kind !== 'set' || !isApplied(op) || op.found === undefined) continue
    const readKey = `${op.region} ${op.field} ${op.found}`
    const other = updateByReadValue.get(readKey)
    updateByReadValue.set(readKey, op)
    if (other && !isLostBetween(history, other, op) && !isLostBetween(history, op, other))
      yield violation(
        'PROC-1',
        `${other.client} and ${op.client} replaced ${op.field} ${op.found} of ${session.name} in ${op.region}, at ${other.returnedAt!.toFixed(0)} and ${op.returnedAt!.toFixed(0)} ms`,
      )
  }
}

/** Reports calls that lack data which an earlier answer of the same region had already shown. */
const findStaleAnswers = function* (history: History, session: ObservedSession, answers: readonly Answer[]) {
  const log = sessionLogOf(history, session)
  for (const op of log.calls) {
    if (op.returnedAt === undefined || (op.seen === undefined && op.outcome !== 'absent')) continue
    const earlierAnswers = answers.filter(
      ({ op: other }) =>
        other.region === op.region &&
        other.returnedAt! < op.invokedAt &&
        !mayBePurged(history, other, op.wallHigh) &&
        !isLostBetween(history, other, op),
    )
    for (const answer of earlierAnswers) {
      const description = op.seen
        ? describeMissingData(log, answer, op, op.seen)
        : describeMissingSession(history, log, answer, op)
      if (description === undefined) continue
      yield violation(
        'PROC-1',
        `${op.kind} by ${op.client} at process ${op.process} of ${op.region} at ${op.invokedAt.toFixed(0)} ms: ${description}, which process ${answer.op.process} had shown at ${answer.op.returnedAt!.toFixed(0)} ms`,
      )
      break
    }
  }
}

type SessionLog = ReturnType<typeof sessionLogOf>

/** Describes data of an earlier answer that a later answer lacks, if any. */
const describeMissingData = (
  log: SessionLog,
  { seen }: Answer,
  op: Operation,
  { data }: Observation,
): string | undefined => {
  const { n: earlierCount = 0, cart: earlierCart = {} } = seen.data
  if ((data.n ?? 0) < earlierCount) return `n is ${data.n ?? 0}, not ${earlierCount}`
  const droppedItems = new Set(log.calls.filter(({ kind }) => kind === 'drop').map(({ found }) => found))
  const missingItem = Object.keys(earlierCart).find((name) => !(name in (data.cart ?? {})) && !droppedItems.has(name))
  if (missingItem !== undefined) return `the cart of ${op.session.name} lacks ${missingItem}`
  for (const field of ['f0', 'f1', 'f2'] as const) {
    const writer = log.writes.find(({ value, kind }) => value === seen.data[field] && kind !== 'add')
    if (writer && log.valuesReplacedBy([writer], field).has(data[field]))
      return `${field} is ${String(data[field])} again`
  }
  return undefined
}

/** Describes a session that a later call did not find, unless it may have ended or expired. */
const describeMissingSession = (
  history: History,
  log: SessionLog,
  { op, seen }: Answer,
  laterCall: Operation,
): string | undefined => {
  const mayHaveEnded =
    // Of two creations under one id, the stricter limit applies.
    laterCall.session.ownId ||
    laterCall.kind === 'end' ||
    laterCall.usedId !== op.usedId ||
    log.possibleEnds(laterCall.returnedAt!, laterCall.usedId).length > 0 ||
    laterCall.wallHigh >= seen.expiresAt - 2 * history.maxClockErrorMs
  return mayHaveEnded ? undefined : `${laterCall.session.name} is missing`
}
