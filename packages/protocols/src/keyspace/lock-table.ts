/** The lock keys of one shard, in the memory of the process that runs it. They change by compare-and-swap. */
import type { KeyEntry } from './entry.js'
import type { ByteString } from './values.js'

export type Lock = KeyEntry & { readonly value: ByteString }

export interface LockSwap {
  /** The version that the lock must have, or undefined if it must be free. */
  readonly expected: string | undefined
  /** Undefined releases the lock. */
  readonly next: Pick<Lock, 'value' | 'flags' | 'ttlMs'> | undefined
  readonly maxLocks: number
}

export class LockTable {
  readonly #locks = new Map<string, { readonly lock: Lock; readonly until: number }>()
  #swapCount = 0

  get(handle: string, now: number): Lock | null {
    const stored = this.#locks.get(handle)
    return stored && stored.until > now ? { ...stored.lock, ttlMs: stored.until - now } : null
  }

  swap(handle: string, { expected, next, maxLocks }: LockSwap, now: number): 'swapped' | 'outdated' | 'full' {
    if (this.get(handle, now)?.version !== expected) return 'outdated'
    this.#locks.delete(handle)
    if (next === undefined) return 'swapped'
    if (this.#locks.size >= maxLocks)
      for (const [otherHandle, { until }] of this.#locks) if (until <= now) this.#locks.delete(otherHandle)
    if (this.#locks.size >= maxLocks) return 'full'
    this.#locks.set(handle, {
      lock: { ...next, handle, version: `${now}.${++this.#swapCount}` },
      until: now + next.ttlMs,
    })
    return 'swapped'
  }
}
