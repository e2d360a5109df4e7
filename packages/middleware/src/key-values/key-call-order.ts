/**
 * Keeps the calls on one key in the order in which this process made them, as one connection to Redis would. A call on
 * a key takes several calls of the session API, so a deletion could otherwise remove the value of a later write.
 */
import { deferred, isSojournError, rejection, SojournError } from '@sojourn/core/internal'

const MAX_OPEN_CALLS_PER_KEY = 10_000

/** The open calls on one key. */
interface KeyQueue {
  openCount: number
  /** Resolves when the latest write has settled. */
  afterWrites?: Promise<unknown>
  /** The reads since the latest write that are still open. They run side by side. */
  readonly reads: Set<Promise<unknown>>
  /** The latest error that showed the store to be unavailable. */
  outage?: { readonly error: SojournError }
}

const isUnanswered = (error: unknown): error is SojournError =>
  isSojournError(error) && (error.code === 'TIMEOUT' || error.code === 'UNAVAILABLE' || error.reason === 'unanswered')

export class KeyCallOrder {
  readonly #queues = new Map<string, KeyQueue>()

  /** Resolves when the writes that are open now have settled. */
  async settled(): Promise<void> {
    await Promise.all([...this.#queues.values()].map(({ afterWrites }) => afterWrites))
  }

  /**
   * Runs a read after the key's earlier writes, and a write after all its earlier calls. If the store turns out to be
   * unavailable, the calls that wait fail with it, because their timeouts would otherwise add up.
   * @throws OVERLOADED
   */
  async run<T>(key: string, kind: 'read' | 'write', call: () => Promise<T>): Promise<T> {
    const queue: KeyQueue = this.#queues.get(key) ?? { openCount: 0, reads: new Set() }
    if (queue.openCount === MAX_OPEN_CALLS_PER_KEY)
      throw new SojournError('OVERLOADED', `${MAX_OPEN_CALLS_PER_KEY} calls on one key are open. Await some of them`)
    this.#queues.set(key, queue)
    queue.openCount++

    const { afterWrites, reads, outage: earlierOutage } = queue
    const ready = kind === 'write' && reads.size > 0 ? Promise.all([afterWrites, ...reads]) : afterWrites
    const { promise: settled, resolve } = deferred()
    if (kind === 'read') reads.add(settled)
    else {
      queue.afterWrites = settled
      reads.clear()
    }
    try {
      if (ready) await ready
      if (queue.outage !== earlierOutage) return rejection(queue.outage!.error)
      return await call()
    } catch (error) {
      if (isUnanswered(error)) queue.outage = { error }
      throw error
    } finally {
      reads.delete(settled)
      if (--queue.openCount === 0) this.#queues.delete(key)
      resolve()
    }
  }
}
