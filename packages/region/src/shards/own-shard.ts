/** A shard that this process runs. */
import { CALLS, type CallName, type MaybePromise, perform, SojournError } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import type { Grants } from '../routing/grants.js'

/** The error for a call to a process that does not run the shard. The call was not made. */
export const moved = (shard: number): SojournError =>
  new SojournError('SHARD_MOVED', `another process runs shard ${shard}`)

export class OwnShard {
  readonly number: number
  readonly replica: Replica
  /** Returns true while nobody else can have taken the shard over. */
  readonly #isHeld: () => boolean
  readonly #grants: Grants
  #calls = 0
  #isLeaving = false
  #isLost = false
  #idle = () => {}

  /** Monotonic. An earlier roster does not show this process as the owner. */
  readonly openedAt: number

  constructor(number: number, replica: Replica, openedAt: number, isHeld: () => boolean, grants: Grants) {
    this.number = number
    this.openedAt = openedAt
    this.replica = replica
    this.#isHeld = isHeld
    this.#grants = grants
  }

  /** True if another process runs the shard already. */
  get isLost(): boolean {
    return this.#isLost
  }

  get isOpen(): boolean {
    return !this.#isLeaving && this.#isHeld()
  }

  /** @throws SHARD_MOVED before the call is made; or after a read, if the lease has ended meanwhile */
  perform(name: CallName, args: readonly unknown[]): MaybePromise<unknown> {
    return this.run(
      name,
      () => args,
      (replica) => perform(replica, name, args),
    )
  }

  /** Like {@link perform}, for a call that the caller makes in its own way. It may answer with a value. */
  run<T>(name: CallName, args: () => readonly unknown[], call: (replica: Replica) => MaybePromise<T>): MaybePromise<T> {
    if (!this.isOpen) throw moved(this.number)
    const result = this.#grants.run(this.replica, name, args, call)
    return result instanceof Promise ? this.#answer(result, CALLS[name].changes) : result
  }

  async #answer<T>(result: Promise<T>, changes: boolean): Promise<T> {
    this.#calls++
    try {
      const answer = await result
      if (!changes && (this.#isLost || !this.#isHeld())) throw moved(this.number)
      return answer
    } finally {
      if (--this.#calls === 0 && this.#isLeaving) this.#idle()
    }
  }

  /** Another process has taken the shard over. The answers to waiting reads may be outdated. */
  lose(): void {
    this.#isLost = true
    this.#leave()
  }

  #leave(): void {
    this.#isLeaving = true
    this.#grants.leaving()
  }

  /** Answers the calls that were made, then closes the replica, so that another process can open the shard. */
  async close(): Promise<void> {
    this.#leave()
    if (this.#calls > 0)
      await new Promise<void>((resolve) => {
        this.#idle = resolve
      })
    // The next owner does not know them.
    await this.#grants.leaving()
    await this.replica.close()
  }
}
