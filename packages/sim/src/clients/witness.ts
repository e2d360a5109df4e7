/**
 * A proxy between a simulated server and its replica, which records every call that the server makes for a client. The
 * checkers compare these records with the answers that clients returned, and detect writes that were applied twice.
 */
import type { Call, CallName, CreateOptions, Lifetimes, Session, SessionApi } from '@sojourn/core/internal'
import { CALLS, isSojournError, SessionCalls } from '@sojourn/core/internal'
import type { Service } from '../world/history.js'
import { shownOf } from '../world/shown.js'

export interface WitnessOptions {
  readonly sessions: SessionApi
  readonly region: string
  readonly incarnation: number
  readonly now: () => number
  readonly isAlive: () => boolean
  readonly seen: (service: Service) => void
}

export class Witness extends SessionCalls {
  readonly #options: WitnessOptions

  constructor(options: WitnessOptions) {
    super((call) => (call.declaration.gives === 'list' ? call.on(options.sessions) : this.#note(call)))
    this.#options = options
  }

  override lifetimes(): Lifetimes {
    return this.#options.sessions.lifetimes()
  }

  async #note(call: Call): Promise<unknown> {
    const { name: kind, args } = call
    const { sessions, region, incarnation, now, isAlive, seen } = this.#options
    const service: Service = {
      region,
      incarnation,
      kind,
      id: idIn(kind, args),
      n: numberIn(kind, args),
      from: now(),
      until: undefined,
      outcome: 'pending',
      shown: undefined,
    }
    seen(service)
    try {
      const result = await call.on(sessions)
      if (!isAlive()) return result
      service.until = now()
      service.outcome = result === undefined || result === false ? 'absent' : 'ok'
      if (isSession(result)) {
        service.shown = shownOf(result)
        service.id ??= result.id
      }
      return result
    } catch (error) {
      service.until = now()
      service.outcome = 'failed'
      // The write is stored in this region, although too few others have confirmed it.
      if (isSojournError(error, 'QUORUM_UNMET')) {
        if (error.mayHaveApplied) service.outcome = 'ok'
        const session = error.session as Session<object> | undefined
        if (session) {
          service.shown = shownOf(session)
          service.id ??= session.id
        }
      }
      throw error
    }
  }
}

const isSession = (value: unknown): value is Session<object> =>
  typeof value === 'object' && value !== null && 'expiresAt' in value

const idIn = (name: CallName, args: readonly unknown[]): string | undefined => {
  if (name === 'create') return (args[1] as CreateOptions | undefined)?.id
  return CALLS[name].about === 'one' && CALLS[name].takes[0] === 'id' ? (args[0] as string) : undefined
}

const numberIn = (name: CallName, args: readonly unknown[]): number | undefined => {
  if (name === 'increment') return args[2] as number | undefined
  return name === 'create' || name === 'replace' ? stepIn(args[name === 'create' ? 0 : 1] as object) : undefined
}

/** Finds the step that wrote this data: every value contains the number of its step. */
const stepIn = (data: object): number | undefined => {
  const { f0, f1, f2, cart } = data as { readonly [name: string]: unknown }
  const values = [f0, f1, f2, ...Object.keys((cart as object | undefined) ?? {})]
  for (const value of values) {
    const [, n] = (typeof value === 'string' && /^[vi](\d+)$/.exec(value)) || []
    if (n !== undefined) return Number(n)
  }
  return undefined
}
