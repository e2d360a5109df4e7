/**
 * Counts the apps of a process that use one region or client, so that only the last of them drains it, and closes it. A
 * shop must not lose its sessions because the admin app beside it has stopped first.
 */
import { isLongLived, node } from '@sojourn/core/internal'

export interface StoppableStore {
  drain?(): void
  close?(): Promise<void>
}

/** The stores that an app has asked to close, while another app still uses them. */
const unclosed = new Set<StoppableStore>()

/**
 * Closes those stores when the process has nothing left to do, because an app may close only one of its middlewares.
 */
const closeAtExit = (): void => {
  for (const store of unclosed) store.close?.().catch(console.error)
  unclosed.clear()
}

interface UseCounts {
  /** The apps that have not released the store. */
  using: number
  /** Those of them that have not begun to stop. */
  serving: number
}

const countsByStore = new WeakMap<StoppableStore, UseCounts>()

/** One app's use of a store. Repeating a call has no further effect on the counts. */
export class StoreUse {
  readonly #store: StoppableStore
  readonly #counts: UseCounts
  #state: 'serving' | 'draining' | 'released' = 'serving'

  constructor(store: StoppableStore) {
    this.#store = store
    this.#counts = countsByStore.getOrInsert(store, { using: 0, serving: 0 })
    this.#counts.using++
    this.#counts.serving++
  }

  #stopServing(): void {
    if (this.#state !== 'serving') return
    this.#state = 'draining'
    this.#counts.serving--
  }

  /** Drains the store, unless another app still serves. */
  drain(): void {
    this.#stopServing()
    if (this.#counts.serving === 0) this.#store.drain?.()
  }

  /**
   * Ends this use. The last one closes the store, if any app has asked for that.
   * @param closes true to ask for it
   */
  async release(closes: boolean): Promise<void> {
    const store = this.#store
    this.#stopServing()
    if (this.#state !== 'released') this.#counts.using--
    this.#state = 'released'
    if (closes) unclosed.add(store)
    if (!unclosed.has(store)) return
    if (this.#counts.using === 0) {
      unclosed.delete(store)
      await store.close?.()
    } else if (isLongLived) node!.off('beforeExit', closeAtExit).once('beforeExit', closeAtExit)
  }
}
