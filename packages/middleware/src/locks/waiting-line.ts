/**
 * The requests in this process that wait for the same session's lock. Only the first of them can get the lock next, so
 * only it long-polls. Over HTTP, a poll for each waiter would use up the connections that the request with the lock
 * needs.
 */
import { type Clock, type SessionKey, sleep } from '@sojourn/core/internal'

/** The waiting lines by region or client, and then by session. */
const lines = new WeakMap<object, Map<SessionKey, WaitingLine>>()

export interface Waiter {
  /** The waiter's last known position in the lock's real queue, which the shard's owner keeps. */
  position?: number
  /** Ends the waiter's sleep in `sleepUntilFirst`. */
  wake?: () => void
}

export class WaitingLine {
  readonly #waiters = new Set<Waiter>()
  readonly #onEmpty: () => void
  #sharedSleep: Promise<void> | undefined

  private constructor(onEmpty: () => void) {
    this.#onEmpty = onEmpty
  }

  static join(sessions: object, handle: SessionKey, waiter: Waiter): WaitingLine {
    const linesByHandle = lines.getOrInsertComputed(sessions, () => new Map())
    const line = linesByHandle.getOrInsertComputed(handle, () => new WaitingLine(() => linesByHandle.delete(handle)))
    line.#waiters.add(waiter)
    return line
  }

  /** The waiter with the lowest position. Local arrival order would not do, as calls can overtake each other. */
  get first(): Waiter | undefined {
    let first: Waiter | undefined
    for (const waiter of this.#waiters)
      if (waiter.position !== undefined && waiter.position < (first?.position ?? Infinity)) first = waiter
    return first
  }

  /**
   * Sleeps for at most `ms`, and wakes early if another waiter's leaving makes this one first. All sleepers share one
   * timer, so that a client batches their next calls. A caller that finds it running sleeps only for the time left.
   */
  sleepUntilFirst(waiter: Waiter, clock: Clock, ms: number): Promise<void> {
    this.#sharedSleep ??= sleep(clock, ms).then(() => {
      this.#sharedSleep = undefined
    })
    return new Promise((resolve) => {
      waiter.wake = resolve
      void this.#sharedSleep!.then(resolve)
    })
  }

  leave(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    if (this.#waiters.size === 0) this.#onEmpty()
    else this.first?.wake?.()
  }
}
