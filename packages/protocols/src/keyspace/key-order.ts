/** Serializes the commands for each key across all connections of a server. Different keys run concurrently. */
import type { MaybePromise } from '@sojourn/core/internal'
import type { Key } from './entry.js'

export class KeyOrder {
  /** The last unfinished command of each key. A command queues for all its keys at once, so it cannot deadlock. */
  readonly #lastCommands = new Map<string, Promise<void>>()

  run<T>(keys: readonly Key[], command: () => MaybePromise<T>): MaybePromise<T> {
    const isBusy = this.#lastCommands.size > 0 && keys.some(({ id }) => this.#lastCommands.has(id))
    const result = isBusy ? Promise.all(keys.map(({ id }) => this.#lastCommands.get(id))).then(command) : command()
    if (!(result instanceof Promise)) return result
    const release = () => {
      for (const { id } of keys) if (this.#lastCommands.get(id) === done) this.#lastCommands.delete(id)
    }
    const done = result.then(release, release)
    for (const { id } of keys) this.#lastCommands.set(id, done)
    return result
  }
}
