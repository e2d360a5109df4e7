/**
 * Wraps a store's storage so that all writes can be blocked while its region decides whether to move. To the store,
 * this looks like a disk that hangs.
 */
import { type Deferred, deferred, OpenWork } from '@sojourn/core/internal'
import type { CompleteStorage } from '../engines/complete.js'

export class WriteGate {
  /** The storage whose writes go through the gate. */
  readonly storage: CompleteStorage
  /** The underlying storage, which bypasses the gate. */
  readonly behind: CompleteStorage
  readonly #writes = new OpenWork()
  #appending: Promise<void> | undefined
  /** Set while the gate is shut. It is rejected if writes will never pass again. */
  #shut: Deferred | undefined

  constructor(behind: CompleteStorage) {
    const { journal, rows } = behind
    const append: typeof journal.append = (after, bytes) => {
      if (this.#shut) return this.#shut.promise.then(() => append(after, bytes))
      this.#appending = journal.append(after, bytes)
      return this.#appending
    }
    this.behind = behind
    this.storage = {
      ...behind,
      journal: {
        get head() {
          return journal.head
        },
        get bytes() {
          return journal.bytes
        },
        append,
        sync: () => journal.sync(),
        read: (after) => journal.read(after),
        readsAnytime: journal.readsAnytime,
        drop: (through) => this.#pass(() => journal.drop(through)),
      },
      rows: {
        get: (key) => rows.get(key),
        write: (writes, sync) => this.#pass(() => rows.write(writes, sync)),
        scan: () => rows.scan(),
        compact: () => rows.compact(),
        limitBuffer: (maxBytes) => rows.limitBuffer?.(maxBytes),
      },
    }
  }

  #pass(write: () => Promise<void>): Promise<void> {
    return this.#shut ? this.#shut.promise.then(() => this.#pass(write)) : this.#writes.track(write())
  }

  /** Blocks further writes. Resolves when those already in progress have finished. */
  async shut(): Promise<void> {
    this.#shut ??= deferred()
    this.#shut.promise.catch(() => {})
    await Promise.allSettled([this.#appending, this.#writes.idle()])
  }

  open(): void {
    const shut = this.#shut
    this.#shut = undefined
    shut?.resolve()
  }

  /** Fails the waiting writes, and all later ones. */
  refuse(error: Error): void {
    void this.shut()
    this.#shut!.reject(error)
  }
}
