/** The calls of a shard that this process runs. Its state is in `Shards`. */
import { type Call, OpenWork, type SessionKey, SojournError } from '@sojourn/core/internal'
import type { HeldState, Replica } from '@sojourn/replica'
import type { Grants } from '../routing/grants.js'

/** The error for a call to a process that does not run the shard. The call was not made. */
export const moved = (shard: number): SojournError =>
  new SojournError('SHARD_MOVED', `another process runs shard ${shard}`)

/** The owner of a shard's state. */
export interface Tenure {
  /** The name of the state, while it is about this replica. */
  state(own: OwnShard): string | undefined
  /** True while nobody else can have taken the shard over. */
  isOwner(shard: number): boolean
  send(own: OwnShard, name: 'pause' | 'resume'): void
}

export class OwnShard {
  readonly number: number
  readonly replica: Replica
  readonly #tenure: Tenure
  readonly #grants: Grants
  readonly #calls = new OpenWork()

  constructor(number: number, replica: Replica, tenure: Tenure, grants: Grants) {
    this.number = number
    this.replica = replica
    this.#tenure = tenure
    this.#grants = grants
  }

  /** Sessions and ends. */
  get records(): number {
    const { sessions, expired, tombstones } = this.replica.status()
    return sessions + expired + tombstones
  }

  /** True once it will never take calls here again. */
  get isLeaving(): boolean {
    return (this.#tenure.state(this) ?? 'leaving') === 'leaving'
  }

  /** True if it takes calls now. */
  get isOpen(): boolean {
    return this.#tenure.state(this) === 'open' && this.#tenure.isOwner(this.number)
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
      if (!changes && !this.#tenure.isOwner(this.number)) throw moved(this.number)
      return answer
    } finally {
      this.#calls.leave()
    }
  }

  /** Takes no calls until {@link resume}. See {@link drain}. */
  pause(): Promise<void> {
    this.#tenure.send(this, 'pause')
    return this.drain()
  }

  resume(): void {
    this.#tenure.send(this, 'resume')
  }

  /** Resolves when the open calls are answered, and no process has a copy. */
  async drain(): Promise<void> {
    this.#grants.leaving(this.number)
    this.replica.turns.wake()
    await this.#calls.idle()
    // The next owner does not know them.
    await this.#grants.leaving(this.number)
  }
}
