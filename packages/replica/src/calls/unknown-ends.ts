/**
 * Limits the logouts of unknown ids. While a peer does not answer, such an id may be one that it has issued, so its end
 * is stored for weeks. Anybody can make up ids, though, and must not be able to fill the store that way.
 */
import { DEFAULT_LIMITS, type Refusal, type SessionKey, SojournError, UNKNOWN_END_TEXT } from '@sojourn/core/internal'
import type { ReplicaContext } from '../context.js'

const DAY_MS = 86_400_000
/** The unknown secrets of one session that can be ended in a day. */
const MAX_PER_SESSION = 16

export class UnknownEnds {
  readonly #context: ReplicaContext
  #day = { endsAt: Number.NEGATIVE_INFINITY, total: 0, bySession: new Map<SessionKey, number>(), isReported: false }

  constructor(context: ReplicaContext) {
    this.#context = context
  }

  /** Counts the end of an unknown id. Returns a refusal if it is one too many, and reports the first of each day. */
  admit(key: SessionKey): Refusal | undefined {
    const { clock, settings, reportFault } = this.#context
    const limit = settings.limits.maxUnknownEndsPerDay ?? DEFAULT_LIMITS.maxUnknownEndsPerDay
    const now = clock.monotonic()
    if (now >= this.#day.endsAt) this.#day = { endsAt: now + DAY_MS, total: 0, bySession: new Map(), isReported: false }
    const day = this.#day
    const count = day.bySession.get(key) ?? 0
    if (day.total < limit && count < MAX_PER_SESSION) {
      day.total++
      day.bySession.set(key, count + 1)
      return undefined
    }
    const excess = day.total < limit ? `${MAX_PER_SESSION} for one session` : 'limits.maxUnknownEndsPerDay'
    const text = `${UNKNOWN_END_TEXT}, and there were too many of these today (${excess}). Repeat it when all regions answer. Signed cookies keep made-up ids away`
    const refusal = new SojournError('OVERLOADED', text, { limit: day.total < limit ? MAX_PER_SESSION : limit })
    if (!day.isReported) reportFault(refusal)
    day.isReported = true
    return { refusal }
  }
}
