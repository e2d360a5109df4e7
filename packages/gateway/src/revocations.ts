/**
 * Tracks revocations: invalidations of cached copies that are not confirmed yet. Answers about a changed session wait
 * for them, so that no other process can serve the previous state after a caller has seen the new one (ADR 26).
 */
import type { SessionKey } from '@sojourn/core/internal'

export class Revocations {
  /** For each changed session, a promise that resolves when no process serves an earlier state. */
  readonly #pending = new Map<SessionKey, Promise<unknown>>()

  get size(): number {
    return this.#pending.size
  }

  /** @param dropped resolves when a process has dropped its copy of the session, or the copy has timed out */
  add(key: SessionKey, dropped: Promise<unknown>): void {
    const earlier = this.#pending.get(key)
    const combined = earlier ? Promise.all([earlier, dropped]) : dropped
    this.#pending.set(key, combined)
    combined.then(() => {
      if (this.#pending.get(key) === combined) this.#pending.delete(key)
    })
  }

  /** Returns a promise for the session's pending invalidations, or undefined if there are none. */
  of(key: SessionKey): Promise<unknown> | undefined {
    return this.#pending.get(key)
  }

  /** Returns a promise for all invalidations that are pending now, or undefined if there are none. */
  all(): Promise<unknown> | undefined {
    return this.#pending.size === 0 ? undefined : Promise.all(this.#pending.values())
  }

  /** Skips the wait for a session of which no other process can have a copy. */
  delete(key: SessionKey): void {
    this.#pending.delete(key)
  }
}
