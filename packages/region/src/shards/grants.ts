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
import {
  type Call,
  type Clock,
  deferred,
  isThenable,
  rejection,
  type Session,
  type SessionKey,
} from '@sojourn/core/internal'
import { Generations } from '@sojourn/gateway'
import type { HeldState, Replica } from '@sojourn/replica'
import { GRANT_MS } from '@sojourn/wire'

type ShardReplica = Pick<Replica, 'on' | 'off' | 'states'>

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
