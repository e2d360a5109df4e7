/**
 * Checks that calls which one caller makes without awaiting them take effect as if it had awaited each [NET-16].
 * Such a list of calls is a *batch* (see processes/batches.ts). For example, `create`, `update`, `end`, `get`
 * must find no session in the `get`. The checker replays each batch on a sequential model, and compares the answers.
 */
import { isDeepStrictEqual } from 'node:util'
import type { BatchCall } from '../processes/plan.js'
import { violation } from '../world/expectations.js'
import type { Batch, BatchReply, Checker, History, OptionsHistory, SessionData } from '../world/history.js'

interface ModelSession {
  readonly data: SessionData
  readonly isLogin: boolean
  /** True after `elevate`, which gives the session a new id. The later calls of the batch still use the old one. */
  readonly hasNewId: boolean
}

/** The modelled sessions, by number. An entry is undefined if the session has ended, or its creation was refused. */
type Model = readonly (ModelSession | undefined)[]

/** The reply to a call that found no session. `was` says whether the session existed. */
const NO_SESSION_REPLY: BatchReply = { was: false }

/**
 * Returns the model after one call, and the expected answer.
 * @param index the index of the call in its batch
 */
const applyCall = (model: Model, call: BatchCall, index: number): [Model, BatchReply] => {
  if (call.do === 'endSubject')
    return [model.map((modelSession) => (modelSession?.isLogin ? undefined : modelSession)), { was: true }]
  const withSession = (
    nextSession: ModelSession | undefined,
    reply: BatchReply = { data: nextSession!.data },
  ): [Model, BatchReply] => [Object.assign([...model], { [call.session]: nextSession }), reply]
  if (call.do === 'create') return withSession({ data: {}, isLogin: false, hasNewId: false })
  if (call.do === 'login') return withSession({ data: {}, isLogin: true, hasNewId: false })
  const current = model[call.session]
  if (current === undefined || current.hasNewId) return [model, NO_SESSION_REPLY]
  const { data } = current
  switch (call.do) {
    case 'update':
      return withSession({ ...current, data: { ...data, [call.field]: `${index}` } })
    case 'increment':
      return withSession({ ...current, data: { ...data, n: (data.n ?? 0) + 1 } })
    case 'elevate':
      return withSession({ data, isLogin: true, hasNewId: true })
    case 'end':
      return withSession(undefined, { was: true })
    default:
      return [model, { data }]
  }
}

/** Returns the answer that a read of the session would get from the model. */
const expectedReadOf = (model: Model, session: number): BatchReply =>
  model[session] ? { data: model[session].data } : NO_SESSION_REPLY

/** Describes the first answer that no sequential caller would get. */
const describeFirstMismatch = (batch: Batch, options: OptionsHistory, mayBeRetried: boolean): string | undefined => {
  const { step, replies, finalReads } = batch
  const loginLimit = (options.refusesLogins && options.maxPerSubject) || Number.POSITIVE_INFINITY
  // Calls on different sessions do not wait for each other, so with too many logins, any of them may be refused.
  const hasTooManyLogins = step.calls.filter((call) => call.do === 'login' || call.do === 'elevate').length > loginLimit
  // For each call: the model after it, and the expected answer.
  const modelSteps: [Model, BatchReply][] = []
  for (const [index, call] of step.calls.entries()) {
    const model = modelSteps.at(-1)?.[0] ?? []
    modelSteps.push(
      hasTooManyLogins && 'code' in replies[index]! ? [model, replies[index]] : applyCall(model, call, index),
    )
  }
  const describeMismatch = (description: string, reply: BatchReply, allowedReplies: readonly BatchReply[]) =>
    allowedReplies.some((allowedReply) => isDeepStrictEqual(allowedReply, reply))
      ? []
      : `${description} came to ${JSON.stringify(reply)}, not ${JSON.stringify(allowedReplies[0])}`
  const callMismatches = step.calls.flatMap((call, index) => {
    const [, expected] = modelSteps[index]!
    if (call.do === 'endSubject') return []
    // [PROC-6] An end that is retried at the shard's next owner finds the session already ended.
    if (call.do === 'end' && mayBeRetried)
      return describeMismatch(`call ${index} (end)`, replies[index]!, [expected, NO_SESSION_REPLY])
    // The session in an answer may include later writes, and a read may also reflect a later end.
    const laterReads = modelSteps
      .slice(index + 1)
      .map(([model]) => (model[call.session]?.hasNewId ? NO_SESSION_REPLY : expectedReadOf(model, call.session)))
    const alternatives =
      'data' in expected ? laterReads.filter((laterRead) => 'data' in laterRead || call.do === 'get') : []
    return describeMismatch(`call ${index} (${call.do})`, replies[index]!, [expected, ...alternatives])
  })
  const [finalModel] = modelSteps.at(-1)!
  if (finalModel.filter((modelSession) => modelSession?.isLogin).length > loginLimit)
    return `more than ${loginLimit} logins were accepted`
  return [
    ...callMismatches,
    ...finalReads.flatMap((reply, session) =>
      describeMismatch(`session ${session}`, reply, [expectedReadOf(finalModel, session)]),
    ),
  ][0]
}

/** Longer batches are skipped, because their sessions may have expired. */
const MAX_BATCH_MS = 30_000

/**
 * Returns false if a call failed, because it may then have applied at any time, or if the storage lost writes
 * meanwhile.
 */
const isCheckable = ({ losses }: History, { step, from, until, replies, finalReads }: Batch): boolean =>
  until - from < MAX_BATCH_MS &&
  [...replies, ...finalReads].every((reply) => !('code' in reply) || reply.code === 'SUBJECT_LIMIT') &&
  !losses.some((loss) => loss.region === step.region && loss.at >= from && loss.from <= until)

export const checkCallOrder: Checker = function* (history) {
  for (const batch of history.options?.batches ?? []) {
    const { step, from, until } = batch
    // Batches that share their subject (`isCrowd`) affect each other, so they have no sequential model.
    if (step.isCrowd || !isCheckable(history, batch)) continue
    const hasNewOwner = history.openings!.some(({ region, at }) => region === step.region && at > from && at <= until)
    const description = describeFirstMismatch(batch, history.options!, hasNewOwner)
    if (description)
      yield violation(
        'NET-16',
        `errand ${step.n} at process ${step.process} of ${step.region} at ${from.toFixed(0)} ms: ${description}`,
      )
  }
}
