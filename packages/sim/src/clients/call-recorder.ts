/**
 * A proxy between a simulated server and its replica, which records every call that the server makes for a client. The
 * checkers compare these records with the answers that clients returned, and detect writes that were applied twice.
 */
import type {
  Call,
  CallName,
  CreateOptions,
  Decision,
  Lifetimes,
  ReplaceOptions,
  Session,
  SessionApi,
} from '@sojourn/core/internal'
import { CALLS, isSojournError, SessionCalls } from '@sojourn/core/internal'
import { canonicalText } from '../world/canonical-text.js'
import type { ServedCall } from '../world/history.js'

export interface CallRecorderOptions {
  /** The replica to which calls are forwarded. */
  readonly sessions: SessionApi
  readonly region: string
  /** The number of the server's current start. */
  readonly incarnation: number
  readonly now: () => number
  readonly isAlive: () => boolean
  /** Called when a call begins. The record is completed in place when the call ends. */
  readonly onCall: (servedCall: ServedCall) => void
}

export class CallRecorder extends SessionCalls {
  readonly #options: CallRecorderOptions

  constructor(options: CallRecorderOptions) {
    super((call) => (call.declaration.returns === 'list' ? call.on(options.sessions) : this.#record(call)))
    this.#options = options
  }

  override lifetimes(): Lifetimes {
    return this.#options.sessions.lifetimes()
  }

  async #record(call: Call): Promise<unknown> {
    const { name: kind, args } = call
    const { sessions, region, incarnation, now, isAlive, onCall } = this.#options
    const { writeId, onCommitted } = call.context
    const servedCall: ServedCall = {
      region,
      incarnation,
      kind,
      id: idIn(kind, args),
      n: stepNumberIn(kind, args),
      from: now(),
      until: undefined,
      outcome: 'pending',
      writeId: writeId && `${writeId.caller} ${writeId.number}`,
      isRepeated: writeId?.isRepeated === true,
      hasCommitted: false,
      answerText: undefined,
    }
    onCall(servedCall)
    const recordCommit: typeof onCommitted = (committed) => {
      servedCall.hasCommitted = (committed as { decision?: Decision }).decision!.next !== undefined
      onCommitted?.(committed)
    }
    try {
      const result = await (writeId ? call.withContext({ onCommitted: recordCommit }) : call).on(sessions)
      if (!isAlive()) return result
      servedCall.until = now()
      servedCall.outcome = result === undefined || result === false ? 'absent' : 'ok'
      if (isSession(result)) {
        servedCall.answerText = canonicalText(result)
        servedCall.id ??= result.id
      }
      return result
    } catch (error) {
      servedCall.until = now()
      servedCall.outcome = isSojournError(error, 'SESSION_CHANGED') ? 'stale' : 'failed'
      if (writeId?.isRepeated && isSojournError(error, 'CONNECTION_LOST')) servedCall.outcome = 'unknown'
      // The write is stored in this region, although too few others have confirmed it.
      if (isSojournError(error, 'QUORUM_UNMET')) {
        if (error.mayHaveApplied) servedCall.outcome = 'ok'
        const session = error.session as Session<object> | undefined
        if (session) {
          servedCall.answerText = canonicalText(session)
          servedCall.id ??= session.id
        }
      }
      throw error
    }
  }
}

const isSession = (value: unknown): value is Session<object> =>
  typeof value === 'object' && value !== null && 'expiresAt' in value

/** Returns the session id among a call's arguments, if it has one. */
const idIn = (name: CallName, args: readonly unknown[]): string | undefined => {
  if (name === 'create') return (args[1] as CreateOptions | undefined)?.id
  return CALLS[name].about === 'one' && CALLS[name].parameters[0] === 'id' ? (args[0] as string) : undefined
}

/** Returns the number of the plan's step that made a write. An increment carries it as its amount. */
const stepNumberIn = (name: CallName, args: readonly unknown[]): number | undefined => {
  if (name === 'increment') return args[2] as number | undefined
  if (name === 'create') return stepNumberInData(args[0] as object)
  return name === 'replace' ? stepNumberInData(args[1] as object, (args[2] as ReplaceOptions).base) : undefined
}

/** The values and cart items that name steps. Step 17, for example, writes the value `v17` or the cart item `i17`. */
const stepMarkersIn = ({ f0, f1, f2, cart }: { readonly [name: string]: unknown }): unknown[] => [
  f0,
  f1,
  f2,
  ...Object.keys(cart ?? {}),
]

/** Finds the step that wrote this data, by what it has added to the data that it read. */
const stepNumberInData = (data: object, base: object = {}): number | undefined => {
  const read = stepMarkersIn({ ...base })
  const values = stepMarkersIn({ ...data }).filter((marker) => !read.includes(marker))
  for (const value of values) {
    const [, digits] = (typeof value === 'string' && /^[vi](\d+)$/.exec(value)) || []
    if (digits !== undefined) return Number(digits)
  }
  return undefined
}
