/** A shard that this process runs. */
import { type Call, OpenWork, type SessionKey, SojournError } from '@sojourn/core/internal'
import type { HeldState, Replica } from '@sojourn/replica'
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
  readonly #calls = new OpenWork()
  /** `paused`: the region decides whether it moves. */
  #state: 'open' | 'paused' | 'leaving' | 'lost' = 'open'

  /** Monotonic. An earlier roster does not show this process as the owner. */
  readonly openedAt: number

  constructor(number: number, replica: Replica, openedAt: number, isHeld: () => boolean, grants: Grants) {
    this.number = number
    this.openedAt = openedAt
    this.replica = replica
    this.#isHeld = isHeld
    this.#grants = grants
  }

  /** Sessions and ends. */
  get records(): number {
    const { sessions, expired, tombstones } = this.replica.status()
    return sessions + expired + tombstones
  }

  /** True if another process runs the shard already. */
  get isLost(): boolean {
    return this.#state === 'lost'
  }

  /** True once it will never take calls here again. */
  get isLeaving(): boolean {
    return this.#state === 'leaving' || this.isLost
  }

  get isOpen(): boolean {
    return this.#state === 'open' && this.#isHeld()
  }

  /** See `HeldStates.latest`. Undefined while the shard leaves, so that no further copy is given out. */
  latest(key: SessionKey): HeldState | undefined {
    return this.isOpen ? this.replica.states.latest(key) : undefined
  }

  /** It may answer with a value. @throws SHARD_MOVED before the call is made; or after a read, if the lease has ended meanwhile */
  perform(call: Call): unknown {
    if (!this.isOpen) throw moved(this.number)
    const result = this.#grants.run(this.replica, call)
    return result instanceof Promise ? this.#answer(result, call.declaration.changes) : result
  }

  async #answer(result: Promise<unknown>, changes: boolean): Promise<unknown> {
    this.#calls.enter()
    try {
      const answer = await result
      if (!changes && (this.isLost || !this.#isHeld())) throw moved(this.number)
      return answer
    } finally {
      this.#calls.leave()
    }
  }

  /** Another process has taken the shard over. The answers to waiting reads may be outdated. */
  lose(): void {
    this.#state = 'lost'
    this.#grants.leaving(this.number)
  }

  /** Takes no calls until {@link resume}. Resolves when the open ones are answered, and no process has a copy. */
  pause(): Promise<void> {
    if (this.#state === 'open') this.#state = 'paused'
    return this.#drain()
  }

  resume(): void {
    if (this.#state === 'paused') this.#state = 'open'
  }

  /** Answers the calls that were made, then closes the replica, so that another process can open the shard. */
  async close(): Promise<void> {
    if (!this.isLost) this.#state = 'leaving'
    await this.#drain()
    await this.replica.close()
  }

  async #drain(): Promise<void> {
    this.#grants.leaving(this.number)
    this.replica.turns.wake()
    await this.#calls.idle()
    // The next owner does not know them.
    await this.#grants.leaving(this.number)
  }
}
