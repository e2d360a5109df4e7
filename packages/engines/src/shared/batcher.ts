/**
 * Batches the requests of many callers into one database round trip, because a round trip costs more than its content.
 * The engines use it for appends, row reads, heartbeats and compactions.
 */
import { type Clock, type Deferred, SojournError } from '@sojourn/core/internal'
import { PAGE_BYTES } from './pages.js'

export interface BatcherOptions<Item, Result> {
  readonly clock: Clock
  /** Sends one batch. Returns a result or an error for each item, in the same order. */
  readonly send: (items: readonly Item[]) => Promise<readonly (Result | SojournError)[]>
  /** The batches in flight, and the items of each. Default: one at a time, with all queued items. */
  readonly maxBatches?: number
  readonly maxItems?: number
  /** The maximum number of queued items. Further ones are rejected with OVERLOADED. */
  readonly maxWaiting: number
  /** Limits a batch to `PAGE_BYTES`. A single item that is larger is sent alone. */
  readonly sizeOf?: (item: Item) => number
}

type QueuedItem<Item, Result> = Omit<Deferred<Result>, 'promise'> & { readonly item: Item }

export class Batcher<Item, Result> {
  readonly #options: BatcherOptions<Item, Result>
  #queue: QueuedItem<Item, Result>[] = []
  #batchesInFlight = 0
  #isScheduled = false

  constructor(options: BatcherOptions<Item, Result>) {
    this.#options = options
  }

  /** Queues an item, and resolves with its result. @throws OVERLOADED, or the item's own error */
  add(item: Item): Promise<Result> {
    const { maxWaiting } = this.#options
    return new Promise((resolve, reject) => {
      if (this.#queue.length >= maxWaiting) {
        const message = `${maxWaiting} requests wait for the database (maxWaiting)`
        return reject(new SojournError('OVERLOADED', message, { limit: maxWaiting }))
      }
      this.#queue.push({ item, resolve, reject })
      this.#schedule()
    })
  }

  /** Sends at the end of this tick, so that the requests of all shards can join the batch. */
  #schedule(): void {
    const { clock, maxBatches = 1 } = this.#options
    if (this.#isScheduled || this.#queue.length === 0 || this.#batchesInFlight >= maxBatches) return
    this.#isScheduled = true
    clock.soon(() => {
      this.#isScheduled = false
      this.#batchesInFlight++
      void this.#send(this.#takeBatch()).then(() => {
        this.#batchesInFlight--
        this.#schedule()
      })
      this.#schedule()
    })
  }

  #takeBatch(): QueuedItem<Item, Result>[] {
    const { maxItems = this.#queue.length, sizeOf } = this.#options
    let count = 0
    for (let bytes = 0; count < Math.min(maxItems, this.#queue.length); count++) {
      bytes += sizeOf?.(this.#queue[count]!.item) ?? 0
      if (count > 0 && bytes > PAGE_BYTES) break
    }
    return this.#queue.splice(0, count)
  }

  async #send(batch: readonly QueuedItem<Item, Result>[]): Promise<void> {
    try {
      const results = await this.#options.send(batch.map(({ item }) => item))
      for (const [index, { resolve, reject }] of batch.entries()) {
        const result = results[index] as Result | SojournError
        if (result instanceof SojournError) reject(result)
        else resolve(result)
      }
    } catch (error) {
      for (const { reject } of batch) reject(error)
    }
  }
}
