/** Keeps one process running, as systemd would: between `start` and `release`, a process that ends is replaced. */
import type { Child, Exit } from './child.js'

export class Supervisor<T extends Child> {
  /** The latest process, which may have ended. */
  child: T | undefined
  readonly #spawn: () => T
  readonly #beforeRestart: (ended: T, exit: Exit) => Promise<unknown>
  #isWanted = false

  /** @param beforeRestart judges the end of a process that is still wanted. The next process waits for it */
  constructor(spawn: () => T, beforeRestart: (ended: T, exit: Exit) => Promise<unknown>) {
    this.#spawn = spawn
    this.#beforeRestart = beforeRestart
  }

  get isWanted(): boolean {
    return this.#isWanted
  }

  start(): this {
    this.#isWanted = true
    if (this.child?.hasEnded === false) return this
    const child = this.#spawn()
    this.child = child
    void child.ended.then(async (exit) => {
      if (this.#isWanted) await this.#beforeRestart(child, exit)
      if (this.#isWanted && child === this.child) this.start()
    })
    return this
  }

  /** Replaces no further process, and returns the running one, for the caller to end. */
  release(): T | undefined {
    this.#isWanted = false
    return this.child?.hasEnded ? undefined : this.child
  }
}
