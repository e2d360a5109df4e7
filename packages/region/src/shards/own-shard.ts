/**
 * The entrance to a shard that this process runs. Every call, from this process or another, passes {@link
 * OwnShard.perform}, which makes sure that the process still owns the shard. `Shards` keeps the shard's state.
 */
import { type Call, isThenable, SojournError, WorkCounter } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'

/** The error for a call to a process that does not run the shard. The call had no effect. */
export const shardMovedError = (shard: number): SojournError =>
  new SojournError('SHARD_MOVED', `another process runs shard ${shard}`)

/** The part of `Shards` that a shard uses. */
export interface ShardStates {
  /** Returns the name of the shard's state, or undefined once this replica has closed. */
  stateOf(shard: OwnShard): string | undefined
  /** True while no other process can have taken the shard over. */
  isOwner(shard: number): boolean
  dispatch(shard: OwnShard, name: 'pause' | 'resume'): void
}

export class OwnShard {
  readonly number: number
  readonly replica: Replica
  /** Knows whether the replica lags behind its peers. It can still be read while the replica closes. */
  readonly syncTracker: Replica['runtime']['links']['syncTracker']
  /** Knows whether the peers agree with this process's clock. It, too, outlasts the replica. */
  readonly clock: Replica['runtime']['clock']
  readonly store: Pick<Replica['runtime']['store'], 'isRefusingEssentials' | 'sweeper' | 'prepareToClose'>
  readonly #links: Replica['runtime']['links']
  readonly #states: ShardStates
  readonly #calls = new WorkCounter()
  #preparation: 'running' | 'done' | undefined

  constructor(number: number, replica: Replica, states: ShardStates) {
    this.number = number
    this.replica = replica
    this.syncTracker = replica.runtime.links.syncTracker
    this.clock = replica.runtime.clock
    this.store = replica.runtime.store
    this.#links = replica.runtime.links
    this.#states = states
  }

  /** The number of records: sessions and tombstones. */
  get recordCount(): number {
    const { sessions, expired, tombstones } = this.replica.status()
    return sessions + expired + tombstones
  }

  /** True in the shard's first seconds here, until it has caught up with the other regions. */
  get isStarting(): boolean {
    return this.replica.states.catchUp.isStarting
  }

  /** Says whether a peer's writes arrive, directly or through a relay. Undefined while the shard is finding that out. */
  presenceOf(peer: string): 'present' | 'absent' | undefined {
    const { standing, isAwaited } = this.syncTracker.statusOf(peer)
    if (standing === 'level' || this.#links.relayOf(peer) !== undefined) return 'present'
    return standing === 'alone' && !isAwaited ? 'absent' : undefined
  }

  /** Cuts or restores the links. A shard that is leaving may have lost its store, so it never links again. */
  setIsolated(isIsolated: boolean): void {
    if (isIsolated) this.#links.isolate()
    else if (!this.isLeaving && this.#links.isIsolated) this.#links.rejoin()
  }

  /** True once the shard will never take calls here again. */
  get isLeaving(): boolean {
    return (this.#states.stateOf(this) ?? 'leaving') === 'leaving'
  }

  /** True if the shard takes calls now. */
  get isOpen(): boolean {
    return this.#states.stateOf(this) === 'open' && this.#states.isOwner(this.number)
  }

  /** May return synchronously. @throws SHARD_MOVED before the call, or after a read if the lease expired meanwhile */
  perform(call: Call): unknown {
    if (!this.isOpen) throw shardMovedError(this.number)
    const result = this.replica.perform(call)
    return isThenable(result) ? this.#trackCall(result, call.declaration.changes) : result
  }

  async #trackCall(result: Promise<unknown>, isWrite: boolean): Promise<unknown> {
    this.#calls.enter()
    try {
      const answer = await result
      if (!isWrite && !this.#states.isOwner(this.number)) throw shardMovedError(this.number)
      return answer
    } finally {
      this.#calls.leave()
    }
  }

  /**
   * True if the shard can be given away now. Otherwise, it writes its changed rows while it still takes calls, and then
   * calls `onReady`. It does so only once, so that no load can delay a handover for long.
   */
  isReadyToLeave(onReady: () => void): boolean {
    const writing = this.#preparation ? undefined : this.store.prepareToClose()
    if (writing) this.#preparation = 'running'
    void writing?.then(() => {
      this.#preparation = 'done'
      onReady()
    })
    return this.#preparation !== 'running'
  }

  /** Refuses calls until {@link resume}, and waits for the open ones. */
  pause(): Promise<void> {
    this.#states.dispatch(this, 'pause')
    return this.drain()
  }

  resume(): void {
    this.#states.dispatch(this, 'resume')
  }

  /** Resolves when the open calls are answered. */
  async drain(): Promise<void> {
    this.replica.locks.wake()
    await this.#calls.idle()
  }
}
