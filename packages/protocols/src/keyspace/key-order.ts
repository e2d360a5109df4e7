/** Serializes the commands for each key across all connections of a server. Different keys run concurrently. */
import type { MaybePromise } from '@sojourn/core/internal'
import type { Key } from './entry.js'

export class KeyOrder {
  /** The last unfinished command of each key. A command queues for all its keys at once, so it cannot deadlock. */
  readonly #last = new Map<string, Promise<void>>()

  run<T>(keys: readonly Key[], command: () => MaybePromise<T>): MaybePromise<T> {
    const isBusy = this.#last.size > 0 && keys.some(({ id }) => this.#last.has(id))
    const result = isBusy ? Promise.all(keys.map(({ id }) => this.#last.get(id))).then(command) : command()
    if (!(result instanceof Promise)) return result
    const leave = () => {
      for (const { id } of keys) if (this.#last.get(id) === done) this.#last.delete(id)
    }
    const done = result.then(leave, leave)
    for (const { id } of keys) this.#last.set(id, done)
    return result
  }
}
