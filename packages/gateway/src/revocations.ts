/** Delays answers about a changed session until no other process shows its former state. */
import type { SessionKey } from '@sojourn/core/internal'

export class Revocations {
  /** Resolves when no process shows a former state of the session. */
  readonly #latest = new Map<SessionKey, Promise<unknown>>()

  get size(): number {
    return this.#latest.size
  }

  /** @param over resolves when a process has dropped its copy of the session, or no longer uses it */
  add(key: SessionKey, over: Promise<unknown>): void {
    const earlier = this.#latest.get(key)
    const all = earlier ? Promise.all([earlier, over]) : over
    this.#latest.set(key, all)
    all.then(() => {
      if (this.#latest.get(key) === all) this.#latest.delete(key)
    })
  }

  /** Undefined if there is nothing to wait for. */
  of(key: SessionKey): Promise<unknown> | undefined {
    return this.#latest.get(key)
  }

  /** Waits for all sessions that have changed until now. */
  all(): Promise<unknown> | undefined {
    return this.#latest.size === 0 ? undefined : Promise.all(this.#latest.values())
  }

  /** Nobody else can know the session. */
  delete(key: SessionKey): void {
    this.#latest.delete(key)
  }
}
