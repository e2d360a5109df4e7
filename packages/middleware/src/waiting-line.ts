/**
 * The requests in this process that wait for the same session's lock. Only the first can be next, so only it long-polls
 * the shard's owner. Over `fetch`, a poll for each waiter would use up the connections that the lock's holder needs.
 */
import { type Clock, type SessionKey, sleep } from '@sojourn/core/internal'

/** The queues by region or client, and then by session. */
const lines = new WeakMap<object, Map<SessionKey, WaitingLine>>()

export interface Waiter {
  /** The waiter's position in the owner's queue, as last reported. */
  position?: number
  wake?: () => void
}

export class WaitingLine {
  readonly #waiters = new Set<Waiter>()
  readonly #forget: () => void
  #rest: Promise<void> | undefined

  private constructor(forget: () => void) {
    this.#forget = forget
  }

  static join(sessions: object, handle: SessionKey, waiter: Waiter): WaitingLine {
    const all = lines.get(sessions) ?? new Map<SessionKey, WaitingLine>()
    const line = all.get(handle) ?? new WaitingLine(() => all.delete(handle))
    lines.set(sessions, all.set(handle, line))
    line.#waiters.add(waiter)
    return line
  }

  /** Compares queue positions, because calls may overtake each other on their way to the owner. */
  get first(): Waiter | undefined {
    let first: Waiter | undefined
    for (const each of this.#waiters)
      if (each.position !== undefined && each.position < (first?.position ?? Infinity)) first = each
    return first
  }

  /** Sleeps for `ms`, or until the waiter is first. One timer wakes all, so that a client batches their calls. */
  rest(waiter: Waiter, clock: Clock, ms: number): Promise<void> {
    this.#rest ??= sleep(clock, ms).then(() => {
      this.#rest = undefined
    })
    return new Promise((resolve) => {
      waiter.wake = resolve
      void this.#rest!.then(resolve)
    })
  }

  leave(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    if (this.#waiters.size === 0) this.#forget()
    else this.first?.wake?.()
  }
}
