/**
 * Checks the retries of clients: a write that is sent again is applied only once [NET-3], and the client reports
 * correctly whether it was applied [NET-2]. Written values contain the number of their step, which matches each client
 * call with the calls that the servers recorded.
 */
import { isApplied, violation } from '../world/expectations.js'
import type { Checker, History, Operation, ServedCall } from '../world/history.js'

/** The kinds of writes whose data contains the number of their step. */
const IDENTIFIABLE_WRITES: ReadonlySet<string> = new Set(['create', 'set', 'save', 'add', 'increment'])

/** The longest time that an answer may take on a healthy connection. */
const MAX_ANSWER_MS = 1_500
/** How long a fault may still delay answers after it has ended. */
const RECOVERY_MS = 15_000

export const checkRetries: Checker = function* (history) {
  const { operations, clients } = history
  if (clients === undefined) return
  const servedCallsByStep = new Map<number, ServedCall[]>()
  for (const servedCall of clients.servedCalls) {
    if (servedCall.n === undefined || servedCall.kind === 'get') continue
    servedCallsByStep.getOrInsert(servedCall.n, []).push(servedCall)
  }
  for (const op of operations) {
    if (op.app === undefined) continue
    if (IDENTIFIABLE_WRITES.has(op.kind)) {
      const attempts = servedCallsByStep.get(op.n) ?? []
      // A stale write had no effect, and its update ran again.
      const staleIds = attempts.filter(({ outcome }) => outcome === 'stale').map(({ writeId }) => writeId)
      const servedCalls = attempts.filter(({ writeId }) => !staleIds.includes(writeId))
      yield* checkAppliedOnce(history, op, attempts)
      yield* checkWriteOutcome(op, servedCalls)
      yield* checkTimedOutWrite(history, op, servedCalls.at(-1))
      yield* checkUnsentWrite(history, op)
      if (servedCalls.length === 1) yield* checkReplyCache(history, op, servedCalls[0]!)
    } else if (op.kind === 'end') yield* checkRefusedEnd(op, operations, clients.servedCalls)
  }
}

const describeCall = (op: Operation): string =>
  `${op.kind} ${op.session.name} of ${op.app} at ${op.invokedAt.toFixed(0)} ms`

const describeServedCalls = (servedCalls: readonly ServedCall[]): string =>
  servedCalls.map(({ region, incarnation, from }) => `${region} (${incarnation}) at ${from.toFixed(0)} ms`).join(', ')

/** Checks that a write has committed only once, unless the storage has lost it in between [PROC-24]. */
const checkAppliedOnce = function* ({ losses }: History, op: Operation, attempts: readonly ServedCall[]) {
  const isLost = (first: ServedCall, second: ServedCall) =>
    losses.some(({ region, from, at }) => region === first.region && from <= first.until! && at <= second.from)
  const commits = attempts.filter(({ outcome, hasCommitted }) => outcome === 'ok' && hasCommitted)
  if (commits.some((commit, index) => index > 0 && !isLost(commits[index - 1]!, commit)))
    yield violation('NET-3', `${describeCall(op)} was applied again: ${describeServedCalls(commits)}`)
}

/**
 * Checks that a write reached a replica again only as a marked retry, under its id and in its region, and that the
 * client reported the replica's outcome.
 */
const checkWriteOutcome = function* (op: Operation, servedCalls: readonly ServedCall[]) {
  const appliedCalls = servedCalls.filter(({ outcome }) => outcome === 'ok')
  const [first, ...repeats] = servedCalls
  const isRecognizable = repeats.every(({ writeId, region }) => writeId === first!.writeId && region === first!.region)
  if (!isRecognizable || servedCalls.filter(({ isRepeated }) => !isRepeated).length > 1)
    yield violation('NET-3', `${describeCall(op)} was carried out again: ${describeServedCalls(servedCalls)}`)
  if (op.outcome === 'refused' || op.outcome === 'absent') {
    if (appliedCalls.length > 0)
      yield violation(
        'NET-2',
        `${describeCall(op)} came to ${op.code ?? op.outcome}, and was done: ${describeServedCalls(appliedCalls)}`,
      )
  } else if (
    isApplied(op) &&
    !appliedCalls.some(({ region, incarnation }) => region === op.region && incarnation === op.incarnation)
  )
    yield violation('NET-2', `${describeCall(op)} came to ${op.outcome} in ${op.region}, which did not do it`)
}

/**
 * Reports an `end` that the client reported as refused although a server applied it. An `end` carries no step number,
 * so only sessions with a single `end` call are checked.
 */
const checkRefusedEnd = function* (
  op: Operation,
  operations: readonly Operation[],
  servedCalls: readonly ServedCall[],
) {
  if (op.outcome !== 'refused') return
  const isOnlyEnd = operations.every((other) => other === op || other.kind !== 'end' || other.session !== op.session)
  const appliedCalls = servedCalls.filter(
    ({ kind, id, outcome }) => kind === 'end' && id === op.usedId && outcome === 'ok',
  )
  if (isOnlyEnd && appliedCalls.length > 0)
    yield violation(
      'NET-2',
      `${describeCall(op)} came to ${op.code}, and was done: ${describeServedCalls(appliedCalls)}`,
    )
}

/**
 * Reports a write that failed with `CONNECTION_LOST` although the client had reconnected to the server that applied it,
 * and that server's reply cache was large enough to keep the answer.
 */
const checkReplyCache = function* ({ clients }: History, op: Operation, servedCall: ServedCall) {
  if (
    op.code !== 'CONNECTION_LOST' ||
    servedCall.outcome === 'unknown' ||
    !clients!.withFullReplyCache.includes(servedCall.region)
  )
    return
  const hasReconnected = clients!.connections.some(
    ({ app, region, incarnation, from, until }) =>
      app === op.app &&
      region === servedCall.region &&
      incarnation === servedCall.incarnation &&
      from > servedCall.from &&
      from <= op.returnedAt! &&
      (until ?? Number.POSITIVE_INFINITY) > op.returnedAt!,
  )
  if (hasReconnected)
    yield violation(
      'NET-3',
      `${describeCall(op)} was done: ${describeServedCalls([servedCall])}, which had forgotten it when it was asked again`,
    )
}

/** Reports a write that the client called possibly applied, although it never had a connection to send it on. */
const checkUnsentWrite = function* ({ clients }: History, op: Operation) {
  if (op.outcome !== 'crashed' || op.code === undefined) return
  const wasConnected = clients!.connections.some(
    ({ app, from, until }) => app === op.app && from <= op.returnedAt! && (until ?? op.invokedAt) >= op.invokedAt,
  )
  if (!wasConnected) yield violation('NET-2', `${describeCall(op)} came to ${op.code}, and there was no server to ask`)
}

/**
 * Reports a write that was applied and still timed out, although its client had a healthy connection to that server.
 */
const checkTimedOutWrite = function* (
  { clients, faultWindows }: History,
  op: Operation,
  servedCall: ServedCall | undefined,
) {
  if (op.code !== 'TIMEOUT' || servedCall?.until === undefined) return
  const until = op.returnedAt!
  const connection = clients!.connections.find(
    (candidate) =>
      candidate.app === op.app &&
      candidate.region === servedCall.region &&
      candidate.incarnation === servedCall.incarnation &&
      (candidate.until ?? until) >= until &&
      Math.max(candidate.from, servedCall.until!) + MAX_ANSWER_MS < until,
  )
  if (connection === undefined) return
  const mayDelayAnswer = (fault: { readonly from: number; readonly until: number }) =>
    fault.from <= until && fault.until + RECOVERY_MS >= Math.max(connection.from, servedCall.until!)
  if (
    clients!.faultWindows.some(
      (faultWindow) =>
        (faultWindow.app === op.app || faultWindow.region === servedCall.region) && mayDelayAnswer(faultWindow),
    )
  )
    return
  if (faultWindows.some((faultWindow) => faultWindow.region === servedCall.region && mayDelayAnswer(faultWindow)))
    return
  yield violation(
    'NET-3',
    `${describeCall(op)} was done: ${describeServedCalls([servedCall])}; its client was connected there, and never answered`,
  )
}
