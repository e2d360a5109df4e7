/**
 * Runs batches in a simulated region. A batch is a list of calls that one caller makes at once, without awaiting any.
 * The answers are recorded for checkers/call-order.ts, which expects those of a sequential caller. Stored plans and
 * transcripts call a batch an errand.
 */
import { isSojournError, type Session, type SessionApi } from '@sojourn/core/internal'
import type { CallTarget } from '../world/calls.js'
import type { Batch, BatchReply, SessionData } from '../world/history.js'
import type { World } from '../world/world.js'
import type { BatchCall, BatchStep } from './plan.js'

/** The subject (user) of all batches with `isCrowd`, which test the limit of sessions per subject. */
export const SHARED_SUBJECT = 'crowd'

/** Long enough that no session expires during a run. */
const IDLE_MS = 60_000

const idOf = ({ n }: BatchStep, session: number): string => `errand-${n}-${session}`

/** Makes one call of a batch. An update writes the index of its call, as text. */
const makeCall = (
  api: SessionApi,
  step: BatchStep,
  call: BatchCall,
  index: number,
): Promise<Session | boolean | undefined> => {
  const subject = step.isCrowd ? SHARED_SUBJECT : `errand ${step.n}`
  if (call.do === 'endSubject') return api.endSubject(subject).then(() => true)
  const id = idOf(step, call.session)
  switch (call.do) {
    case 'create':
      return api.create({}, { id, idleTimeout: IDLE_MS })
    case 'login':
      return api.create({}, { id, idleTimeout: IDLE_MS, subject })
    case 'update':
      return api.update(id, { [call.field]: `${index}` })
    case 'increment':
      return api.increment(id, '/n')
    case 'elevate':
      return api.elevate(id, { subject })
    case 'end':
      return api.end(id)
    default:
      return api.get(id)
  }
}

export class Batches {
  readonly #world: World
  /** The batches whose process lived until their last answer. */
  readonly completed: Batch[] = []

  constructor(world: World) {
    this.#world = world
  }

  /** Makes all calls of a batch at once. After their answers, it reads each session, and records the batch. */
  async run(step: BatchStep, { api, region }: CallTarget, isAlive: () => boolean): Promise<void> {
    const { time, trace } = this.#world
    const from = time.now
    const sessionIds = step.calls.flatMap((call) =>
      call.do === 'create' || call.do === 'login' ? idOf(step, call.session) : [],
    )
    const pendingReplies = step.calls.map((call, index) =>
      this.#toReply(
        makeCall(api, step, call, index).then((result) => {
          if (call.do === 'elevate') sessionIds[call.session] = (result as Session).id
          return result
        }),
      ),
    )
    const replies = await Promise.all(pendingReplies)
    const finalReads = await Promise.all(sessionIds.map((id) => this.#toReply(api.get(id))))
    if (!isAlive()) return
    this.completed.push({ step, from, until: time.now, replies, finalReads })
    trace.report(region, `errand ${step.n} → ${JSON.stringify(replies)}, then ${JSON.stringify(finalReads)}`)
  }

  #toReply(call: Promise<Session | boolean | undefined>): Promise<BatchReply> {
    return call.then(
      (result) => (typeof result === 'object' ? { data: result.data as SessionData } : { was: result === true }),
      (error: unknown) => {
        if (isSojournError(error, 'SESSION_NOT_FOUND') && !error.mayHaveApplied) return { was: false }
        if (isSojournError(error)) return { code: error.code }
        this.#world.unexpectedErrors.push(
          `a call of an errand failed with ${error instanceof Error ? error.stack : error}`,
        )
        return { code: 'crash' }
      },
    )
  }
}
