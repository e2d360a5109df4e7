/**
 * Wraps a store's storage so that all writes can be blocked while its region decides whether to move to another
 * location. To the store, this looks like a disk that hangs.
 */
import { allSettled, type Deferred, deferred, WorkCounter } from '@sojourn/core/internal'
import { type CompleteStorage, withOverrides } from '../engines/complete.js'

export class WriteGate {
  /** The storage whose writes go through the gate. */
  readonly storage: CompleteStorage
  /** The underlying storage, which bypasses the gate. */
  readonly ungated: CompleteStorage
  readonly #writesInProgress = new WorkCounter()
  #appending: Promise<void> | undefined
  /** Set while the gate is shut. It is rejected if writes will never pass again. */
  #reopening: Deferred | undefined

  constructor(ungated: CompleteStorage) {
    const { journal, rows } = ungated
    const append: typeof journal.append = (after, bytes, isEssential) => {
      if (this.#reopening) return this.#reopening.promise.then(() => append(after, bytes, isEssential))
      this.#appending = journal.append(after, bytes, isEssential)
      return this.#appending
    }
    this.ungated = ungated
    this.storage = withOverrides(
      ungated,
      { append, drop: (through) => this.#whenOpen(() => journal.drop(through)) },
      { write: (writes, sync) => this.#whenOpen(() => rows.write(writes, sync)) },
    )
  }

  #whenOpen(write: () => Promise<void>): Promise<void> {
    return this.#reopening
      ? this.#reopening.promise.then(() => this.#whenOpen(write))
      : this.#writesInProgress.track(write())
  }

  /** Blocks further writes. Resolves when those already in progress have finished. */
  async shut(): Promise<void> {
    this.#reopening ??= deferred()
    this.#reopening.promise.catch(() => {})
    await allSettled([this.#appending, this.#writesInProgress.idle()])
  }

  open(): void {
    const reopening = this.#reopening
    this.#reopening = undefined
    reopening?.resolve()
  }

  /** Fails the waiting writes, and all later ones. */
  refuse(error: Error): void {
    void this.shut()
    this.#reopening!.reject(error)
  }
}
