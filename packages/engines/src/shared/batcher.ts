/** Sends the requests of many callers together, because a round trip costs more than its content. */
import { type Clock, SojournError } from '@sojourn/core/internal'

export interface BatcherOptions<Item, Answer> {
  readonly clock: Clock
  /** Returns an answer or an error for each item, in their order. */
  readonly send: (items: readonly Item[]) => Promise<readonly (Answer | SojournError)[]>
  /** Trips that are under way at the same time. */
  readonly maxTrips: number
  /** Items of one trip. */
  readonly maxItems: number
  /** The size of one trip, unless a single item is larger. Bytes. */
  readonly maxBytes: number
  /** Items that wait for a trip. Further ones are refused with OVERLOADED. */
  readonly maxWaiting: number
  readonly sizeOf: (item: Item) => number
}

interface Waiting<Item, Answer> {
  readonly item: Item
  readonly resolve: (answer: Answer) => void
  readonly reject: (error: unknown) => void
}

export class Batcher<Item, Answer> {
  readonly #options: BatcherOptions<Item, Answer>
  #waiting: Waiting<Item, Answer>[] = []
  #trips = 0
  #isDue = false

  constructor(options: BatcherOptions<Item, Answer>) {
    this.#options = options
  }

  /** @throws OVERLOADED; the error of the item */
  add(item: Item): Promise<Answer> {
    const { maxWaiting } = this.#options
    return new Promise((resolve, reject) => {
      if (this.#waiting.length >= maxWaiting) {
        const message = `${maxWaiting} requests wait for the database (maxWaiting)`
        return reject(new SojournError('OVERLOADED', message, { limit: maxWaiting }))
      }
      this.#waiting.push({ item, resolve, reject })
      this.#schedule()
    })
  }

  /** Leaves at the end of this turn, so that the requests of all shards can join. */
  #schedule(): void {
    if (this.#isDue || this.#waiting.length === 0 || this.#trips >= this.#options.maxTrips) return
    this.#isDue = true
    this.#options.clock.soon(() => {
      this.#isDue = false
      this.#trips++
      void this.#travel(this.#next()).then(() => {
        this.#trips--
        this.#schedule()
      })
      this.#schedule()
    })
  }

  #next(): Waiting<Item, Answer>[] {
    const { maxItems, maxBytes, sizeOf } = this.#options
    let count = 0
    for (let bytes = 0; count < Math.min(maxItems, this.#waiting.length); count++) {
      bytes += sizeOf(this.#waiting[count]!.item)
      if (count > 0 && bytes > maxBytes) break
    }
    return this.#waiting.splice(0, count)
  }

  async #travel(some: readonly Waiting<Item, Answer>[]): Promise<void> {
    try {
      const answers = await this.#options.send(some.map(({ item }) => item))
      for (const [at, { resolve, reject }] of some.entries()) {
        const answer = answers[at] as Answer | SojournError
        if (answer instanceof SojournError) reject(answer)
        else resolve(answer)
      }
    } catch (error) {
      for (const { reject } of some) reject(error)
    }
  }
}
