/**
 * Checks that calls which one caller makes without awaiting them take effect as if it had awaited each [NET-16]. It
 * replays each such batch on a sequential model, and compares the model's answers with the real ones.
 */
import { isDeepStrictEqual } from 'node:util'
import type { BatchCall } from '../processes/plan.js'
import { violation } from '../world/expectations.js'
import type { Batch, BatchReply, Checker, History, OptionsHistory, SessionData } from '../world/history.js'

interface ModelSession {
  readonly data: SessionData
  readonly isLogin: boolean
  /** True after `elevate`, whose new id the other calls do not have. */
  readonly hasNewId: boolean
}

/** The modelled sessions, by number. An entry is undefined if the session has ended, or its creation was refused. */
type Model = readonly (ModelSession | undefined)[]

/** The reply to a call that found no session. `was` says whether the session existed. */
const ABSENT: BatchReply = { was: false }

/**
 * Returns the model after one call, and the expected answer.
 * @param at the index of the call in its batch
 */
const applyCall = (model: Model, call: BatchCall, at: number): [Model, BatchReply] => {
  if (call.do === 'endSubject') return [model.map((each) => (each?.isLogin ? undefined : each)), { was: true }]
  const withSession = (
    next: ModelSession | undefined,
    reply: BatchReply = { data: next!.data },
  ): [Model, BatchReply] => [Object.assign([...model], { [call.session]: next }), reply]
  if (call.do === 'create') return withSession({ data: {}, isLogin: false, hasNewId: false })
  if (call.do === 'login') return withSession({ data: {}, isLogin: true, hasNewId: false })
  const current = model[call.session]
  if (current === undefined || current.hasNewId) return [model, ABSENT]
  const { data } = current
  switch (call.do) {
    case 'update':
      return withSession({ ...current, data: { ...data, [call.field]: `${at}` } })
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
const expectedRead = (model: Model, session: number): BatchReply =>
  model[session] ? { data: model[session].data } : ABSENT

/** Describes the first answer that no sequential caller would get. */
const firstMismatch = (batch: Batch, options: OptionsHistory, mayBeRetried: boolean): string | undefined => {
  const { step, replies, finalReads } = batch
  const limit = (options.refusesLogins && options.maxPerSubject) || Number.POSITIVE_INFINITY
  // Calls on different sessions do not wait for each other, so with too many logins, any of them may be refused.
  const hasTooManyLogins = step.calls.filter((call) => call.do === 'login' || call.do === 'elevate').length > limit
  const steps: [Model, BatchReply][] = []
  for (const [at, call] of step.calls.entries()) {
    const model = steps.at(-1)?.[0] ?? []
    steps.push(hasTooManyLogins && 'code' in replies[at]! ? [model, replies[at]] : applyCall(model, call, at))
  }
  const describeMismatch = (description: string, reply: BatchReply, allowed: readonly BatchReply[]) =>
    allowed.some((each) => isDeepStrictEqual(each, reply))
      ? []
      : `${description} came to ${JSON.stringify(reply)}, not ${JSON.stringify(allowed[0])}`
  const callMismatches = step.calls.flatMap((call, at) => {
    const [, expected] = steps[at]!
    if (call.do === 'endSubject') return []
    // [PROC-6] An end that is retried at the shard's next owner finds the session already ended.
    if (call.do === 'end' && mayBeRetried) return describeMismatch(`call ${at} (end)`, replies[at]!, [expected, ABSENT])
    // The session in an answer may include later writes, and a read may also reflect a later end.
    const laterReads = steps
      .slice(at + 1)
      .map(([model]) => (model[call.session]?.hasNewId ? ABSENT : expectedRead(model, call.session)))
    const allowed = 'data' in expected ? laterReads.filter((each) => 'data' in each || call.do === 'get') : []
    return describeMismatch(`call ${at} (${call.do})`, replies[at]!, [expected, ...allowed])
  })
  const [finalModel] = steps.at(-1)!
  if (finalModel.filter((each) => each?.isLogin).length > limit) return `more than ${limit} logins were accepted`
  return [
    ...callMismatches,
    ...finalReads.flatMap((reply, at) => describeMismatch(`session ${at}`, reply, [expectedRead(finalModel, at)])),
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
    if (step.isCrowd || !isCheckable(history, batch)) continue
    const hasNewOwner = history.openings!.some(({ region, at }) => region === step.region && at > from && at <= until)
    const description = firstMismatch(batch, history.options!, hasNewOwner)
    if (description)
      yield violation(
        'NET-16',
        `errand ${step.n} at process ${step.process} of ${step.region} at ${from.toFixed(0)} ms: ${description}`,
      )
  }
}
