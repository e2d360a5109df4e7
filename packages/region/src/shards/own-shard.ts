/** Performs calls on a shard that this process runs, and drains them before a handover. `Shards` keeps its state. */
import { type Call, OpenWork, type SessionKey, SojournError } from '@sojourn/core/internal'
import type { HeldState, Replica } from '@sojourn/replica'
import type { Grants } from '../routing/grants.js'

/** The error for a call to a process that does not run the shard. The call had no effect. */
export const moved = (shard: number): SojournError =>
  new SojournError('SHARD_MOVED', `another process runs shard ${shard}`)

/** The part of `Shards` that a shard uses. */
export interface ShardStates {
  /** Returns the name of the shard's state, or undefined once this replica has closed. */
  state(own: OwnShard): string | undefined
  /** True while no other process can have taken the shard over. */
  isOwner(shard: number): boolean
  send(own: OwnShard, name: 'pause' | 'resume'): void
}

export class OwnShard {
  readonly number: number
  readonly replica: Replica
  readonly #states: ShardStates
  readonly #grants: Grants
  readonly #calls = new OpenWork()

  constructor(number: number, replica: Replica, states: ShardStates, grants: Grants) {
    this.number = number
    this.replica = replica
    this.#states = states
    this.#grants = grants
  }

  /** The number of records: sessions and tombstones. */
  get records(): number {
    const { sessions, expired, tombstones } = this.replica.status()
    return sessions + expired + tombstones
  }

  /** True once the shard will never take calls here again. */
  get isLeaving(): boolean {
    return (this.#states.state(this) ?? 'leaving') === 'leaving'
  }

  /** True if the shard takes calls now. */
  get isOpen(): boolean {
    return this.#states.state(this) === 'open' && this.#states.isOwner(this.number)
  }

  /** Returns a session's latest state. Undefined while the shard leaves, so that no further copy is granted. */
  latest(key: SessionKey): HeldState | undefined {
    return this.isOpen ? this.replica.states.latest(key) : undefined
  }

  /** May return synchronously. @throws SHARD_MOVED before the call, or after a read if the lease expired meanwhile */
  perform(call: Call): unknown {
    if (!this.isOpen) throw moved(this.number)
    const result = this.#grants.run(this.replica, call)
    return result instanceof Promise ? this.#answer(result, call.declaration.changes) : result
  }

  async #answer(result: Promise<unknown>, changes: boolean): Promise<unknown> {
    this.#calls.enter()
    try {
      const answer = await result
      if (!changes && !this.#states.isOwner(this.number)) throw moved(this.number)
      return answer
    } finally {
      this.#calls.leave()
    }
  }

  /** Refuses calls until {@link resume}, and drains the open ones. */
  pause(): Promise<void> {
    this.#states.send(this, 'pause')
    return this.drain()
  }

  resume(): void {
    this.#states.send(this, 'resume')
  }

  /** Resolves when the open calls are answered, and no other process has a cached copy of a session. */
  async drain(): Promise<void> {
    this.#grants.leaving(this.number)
    this.replica.turns.wake()
    await this.#calls.idle()
    // Those calls may have granted new copies, which the next owner would not know.
    await this.#grants.leaving(this.number)
  }
}
