/**
 * The entrance to a shard that this process runs. Every call, from this process or another, passes {@link
 * OwnShard.perform}, which makes sure of two things: the process still owns the shard, and no other process can serve a
 * stale cache entry once the call is answered ({@link Grants}). `Shards` keeps the shard's state.
 */
import {
  type Call,
  type Clock,
  deferred,
  isThenable,
  rejection,
  type Session,
  type SessionKey,
  SojournError,
  WorkCounter,
} from '@sojourn/core/internal'
import { Generations } from '@sojourn/gateway'
import type { HeldState, Replica } from '@sojourn/replica'
import { GRANT_MS } from '@sojourn/wire'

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
  readonly #grants: Grants
  readonly #calls = new WorkCounter()
  #preparation: 'running' | 'done' | undefined

  constructor(number: number, replica: Replica, states: ShardStates, grants: Grants) {
    this.number = number
    this.replica = replica
    this.syncTracker = replica.runtime.links.syncTracker
    this.clock = replica.runtime.clock
    this.store = replica.runtime.store
    this.#links = replica.runtime.links
    this.#states = states
    this.#grants = grants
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
    const result = this.#grants.run(this.replica, call)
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

  /** Resolves when the open calls are answered, and no other process has a session in its cache. */
  async drain(): Promise<void> {
    this.#grants.revokeForHandover(this.number)
    this.replica.locks.wake()
    await this.#calls.idle()
    // Those calls may have handed out new cache entries, which the next owner would not know about.
    await this.#grants.revokeForHandover(this.number)
  }
}

type ShardReplica = Pick<Replica, 'on' | 'off' | 'states'>

/**
 * Keeps other processes from serving a stale cache entry (ADR 26).
 *
 * In a directory, the other processes cache the sessions that this process runs. Merely telling them of a change would
 * be too late: the user's next request can overtake the message, and a redirect after a login would show a visitor. So
 * the owner changes the session's *generation*, in a file that readers check, before any caller sees a newer state.
 * Every call on a local shard goes through {@link Grants.run}, which ensures that.
 *
 * A cache entry also expires `GRANT_MS` after the last ping of its process. Answers wait for that only if a generation
 * file is lost. In a database, there is no near cache.
 */
export class Grants {
  readonly generations: Generations
  readonly #clock: Clock
  /**
   * The waits for cache entries that we cannot invalidate: those from a previous owner, and those that relied on a
   * failed generation file. Each resolves when its cache entries have expired.
   */
  readonly #untrackedExpiries = new Set<Promise<void>>()
  /**
   * Set after the generation file has failed, until the entries that relied on it have expired. All answers wait for
   * it.
   */
  #generationFailure: Promise<void> | undefined
  /** The changed sessions of which a previous owner's cache entries may remain, each with the expiry of those. */
  readonly #outdated = new Map<SessionKey, Promise<void>>()

  constructor(memberId: string, clock: Clock) {
    this.#clock = clock
    this.generations = new Generations(memberId, () => {
      this.#generationFailure = this.#waitForExpiry(() => {
        this.#generationFailure = undefined
      })
    })
  }

  /** Performs a call, and delays its result or error until no stale cache entry is in use. */
  run(shard: Replica, call: Call): unknown {
    const before = this.#stateIfSubscribed(shard, call)
    let result: unknown
    try {
      result = shard.perform(call)
    } catch (error) {
      return this.#deliverError(shard, call, error)
    }
    if (isThenable(result))
      return result.then(
        (value) => this.#deliverResult(shard, call, value, before),
        (error: unknown) => this.#deliverError(shard, call, error),
      )
    return call.declaration.returns === 'list'
      ? this.#deliverList(result as AsyncIterable<ListedSession>)
      : this.#deliverResult(shard, call, result, undefined)
  }

  /**
   * Returns a session's state before a write, if another process has asked to be sent its changes. {@link
   * #deliverResult} then pushes the difference to that process, which saves it a round trip at the user's next request.
   */
  #stateIfSubscribed(shard: ShardReplica, call: Call): HeldState | undefined {
    const { changes, returns } = call.declaration
    const key =
      changes && this.generations.hasGrants && (returns === 'session' || returns === 'session?') ? call.key : undefined
    return key !== undefined && this.generations.isFollowed(key) ? shard.states.latest(key) : undefined
  }

  /** Returns a call's result, or a promise of it if stale cache entries are still in use. */
  #deliverResult(shard: ShardReplica, call: Call, value: unknown, before: HeldState | undefined): unknown {
    const consistent = this.#whenConsistent(shard, call, value)
    if (consistent) return consistent.then(() => value)
    const after = before && shard.states.latest(call.key!)
    if (after && after.written !== before!.written) this.generations.push(call.key!, before!, after)
    return value
  }

  /** Throws a call's error once no stale cache entry is in use. An error can reveal a change, too, such as a logout. */
  #deliverError(shard: ShardReplica, call: Call, error: unknown): Promise<never> {
    const consistent = this.#whenConsistent(shard, call, undefined)
    if (consistent === undefined) throw error
    return consistent.then(() => rejection(error))
  }

  /** Resolves when no process can show an older state than the answer. Undefined if that is already so. */
  #whenConsistent(shard: ShardReplica, call: Call, value: unknown): Promise<unknown> | undefined {
    const { generations } = this
    // The usual case in a database, and in a region of one process: no other process has cached any session.
    if (this.#untrackedExpiries.size === 0 && !generations.hasGrants) return undefined
    if (call.declaration.about === 'many') return this.#outdated.size > 0 ? this.allRevoked() : this.#generationFailure
    const key = keyOf(call, value)
    if (key === undefined) return undefined
    // Invalidation begins only when the change is in the journal, so wait for that first.
    const hasCacheEntries = generations.isGranted(key) || this.#untrackedExpiries.size > 0
    const journalWrite = hasCacheEntries ? shard.states.written(key) : undefined
    return journalWrite ? this.#whenWrittenAndRevoked(journalWrite, key) : this.#whenRevoked(key)
  }

  /**
   * Waits for a journal write, and then for {@link #whenRevoked}. It is a separate method, so that only the calls that
   * must wait pay for its closure.
   */
  #whenWrittenAndRevoked(journalWrite: Promise<void>, key: SessionKey): Promise<unknown> {
    const whenRevoked = () => this.#whenRevoked(key)
    return journalWrite.then(whenRevoked, whenRevoked)
  }

  /** Resolves when no cache serves an earlier state of the session. Undefined if that is already so. */
  #whenRevoked(key: SessionKey): Promise<unknown> | undefined {
    const revoked = this.#outdated.get(key)
    return this.#generationFailure?.then(() => revoked) ?? revoked
  }

  /** Yields each session of a list once no cache serves an earlier state of it. */
  async *#deliverList(list: AsyncIterable<ListedSession>): AsyncIterable<ListedSession> {
    for await (const item of list) {
      await this.#whenRevoked('key' in item ? item.key : item.handle)
      yield item
    }
  }

  /**
   * Deals with the cache entries that a shard's previous owner gave out. We do not know who has them, so for `GRANT_MS`
   * the answer to every change waits until they have expired. Then the generation file records that none is left.
   * @param hasCacheEntries false if it is certain that no such cache entries exist
   */
  onShardOpened(shardNumber: number, shard: ShardReplica, hasCacheEntries: boolean): void {
    if (!hasCacheEntries) {
      this.generations.settle(shardNumber, /* isSettled */ true)
      return
    }
    const createdKeys = new Set<SessionKey>()
    const onCommitted = (keys: readonly SessionKey[]) => {
      for (const key of keys) if (!createdKeys.has(key)) this.#outdated.set(key, expired)
    }
    // A new session has no cache entries. `created` is emitted after `committed`, and before the call is answered.
    const onCreated = ({ handle }: { readonly handle: SessionKey }) => {
      createdKeys.add(handle)
      this.#outdated.delete(handle)
    }
    shard.on('committed', onCommitted).on('created', onCreated)
    const expired = this.#waitForExpiry(() => {
      shard.off('committed', onCommitted).off('created', onCreated)
      this.generations.settle(shardNumber, /* isSettled */ true)
    })
  }

  /**
   * Resolves when all cache entries that exist now have expired.
   * @param onExpired called just before
   */
  #waitForExpiry(onExpired: () => void): Promise<void> {
    const { promise: expired, resolve } = deferred()
    this.#untrackedExpiries.add(expired)
    const timer = this.#clock.after(GRANT_MS, () => {
      onExpired()
      this.#untrackedExpiries.delete(expired)
      for (const [key, expiry] of this.#outdated) if (expiry === expired) this.#outdated.delete(key)
      resolve()
    })
    // The timer keeps the process alive, because answers wait for it.
    timer.hold()
    return expired
  }

  /** Resolves when no process can show a state from before the latest commits. Undefined if that is already so. */
  allRevoked(): Promise<unknown> | undefined {
    return this.#untrackedExpiries.size === 0 ? undefined : Promise.all([...this.#untrackedExpiries])
  }

  /** Invalidates all cache entries before a handover. Resolves when none is in use. */
  async revokeForHandover(shardNumber: number): Promise<void> {
    this.generations.changedAll()
    await this.allRevoked()
    this.generations.settle(shardNumber, /* isSettled */ false)
  }
}

type ListedSession = { readonly key: SessionKey } | { readonly handle: SessionKey }

/** Returns the key of a call's session. It is taken from the answer if possible, which saves a hash. */
const keyOf = (call: Call, value: unknown): SessionKey | undefined => {
  const { returns } = call.declaration
  return value !== undefined && (returns === 'session' || returns === 'session?') ? (value as Session).handle : call.key
}
