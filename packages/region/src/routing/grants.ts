/** Answers calls about sessions of which other processes of the region may have copies. */
import { type Call, type Clock, deferred, type Session, type SessionKey } from '@sojourn/core/internal'
import { VersionStamps, Watches } from '@sojourn/gateway'
import type { HeldState, Replica } from '@sojourn/replica'
import { GRANT_MS } from '@sojourn/wire'

type Shard = Pick<Replica, 'on' | 'off' | 'states'>

/**
 * A process may keep a copy of a session, because the copy ends before anybody sees a newer state. On a directory, it
 * ends with its mark, and nobody waits. Any other copy is granted, and every answer waits while a process may still show
 * it: until it has dropped it, or for {@link GRANT_MS} after its last ping. No copy of either kind lasts longer.
 */
export class Grants {
  readonly watches: Watches
  readonly versionStamps: VersionStamps
  readonly #clock: Clock
  /** Each resolves when copies that are not known here are no longer used. */
  readonly #taken = new Set<Promise<void>>()
  /** One of them, after the marks have failed. All answers wait for it. */
  #unmarked: Promise<void> | undefined

  /**
   * @param maxGrants sessions of which one process may keep granted copies
   * @param runs see `Served`
   */
  constructor(member: string, clock: Clock, maxGrants: number, runs?: (key: SessionKey) => boolean) {
    this.#clock = clock
    this.watches = new Watches(maxGrants, runs)
    this.versionStamps = new VersionStamps(member, () => {
      this.#unmarked = this.#outlast(() => {
        this.#unmarked = undefined
      })
    })
  }

  /** Makes a call, and passes its result or error on when it may be seen. */
  run(shard: Replica, call: Call): unknown {
    const before = this.#followed(shard, call)
    let made: unknown
    try {
      made = call.atOnce(shard)
    } catch (error) {
      return this.#fail(shard, call, error)
    }
    if (made instanceof Promise)
      return made.then(
        (value) => this.#answer(shard, call, value, before),
        (error: unknown) => this.#fail(shard, call, error),
      )
    return call.declaration.gives === 'list'
      ? this.#each(made as AsyncIterable<Listed>)
      : this.#answer(shard, call, made, undefined)
  }

  /** The state before a write whose change other processes are sent. */
  #followed(shard: Shard, call: Call): HeldState | undefined {
    const { changes, gives } = call.declaration
    const key =
      changes && this.versionStamps.hasGrants && (gives === 'session' || gives === 'session?') ? call.key : undefined
    return key !== undefined && this.versionStamps.isFollowed(key) ? shard.states.latest(key) : undefined
  }

  #answer(shard: Shard, call: Call, value: unknown, before: HeldState | undefined): unknown {
    const over = this.#until(shard, call, value)
    if (over) return over.then(() => value)
    const after = before && shard.states.latest(call.key!)
    if (after && after.written !== before!.written) this.versionStamps.push(call.key!, before!, after)
    return value
  }

  #fail(shard: Shard, call: Call, error: unknown): Promise<never> {
    const over = this.#until(shard, call, undefined)
    if (over === undefined) throw error
    return over.then(() => Promise.reject(error))
  }

  /** Resolves when nobody shows an older state than the answer; undefined if that is now. */
  #until(shard: Shard, call: Call, value: unknown): Promise<unknown> | undefined {
    const { watches, versionStamps: marks } = this
    const { revocations } = watches
    if (watches.count === 0 && revocations.size === 0 && this.#taken.size === 0 && !marks.hasGrants) return undefined
    if (call.declaration.about === 'many') return this.#unmarked?.then(() => revocations.all()) ?? revocations.all()
    const key = keyOf(call, value)
    if (key === undefined) return undefined
    // Copies end when a change is in the journal.
    const hasCopies = marks.isGranted(key) || watches.has(key) || this.#taken.size > 0
    const written = hasCopies ? shard.states.written(key) : undefined
    return written ? this.#revokedAfter(written, key) : this.#revoked(key)
  }

  #revokedAfter(written: Promise<void>, key: SessionKey): Promise<unknown> {
    const revoked = () => this.#revoked(key)
    return written.then(revoked, revoked)
  }

  /** Resolves when the copies of a session's earlier commits are no longer used; undefined if that is now. */
  #revoked(key: SessionKey): Promise<unknown> | undefined {
    const revoked = this.watches.revocations.of(key)
    return this.#unmarked?.then(() => revoked) ?? revoked
  }

  async *#each(list: AsyncIterable<Listed>): AsyncIterable<Listed> {
    for await (const item of list) {
      await this.#revoked('key' in item ? item.key : item.handle)
      yield item
    }
  }

  /**
   * The process has opened a shard.
   * @param hasCopies true if copies of a former owner may be in use. They are not known here, so for a while they count
   * as granted for every session that changes
   */
  opened(number: number, shard: Shard, hasCopies: boolean): void {
    if (!hasCopies) {
      this.versionStamps.settle(number, true)
      return
    }
    const created = new Set<SessionKey>()
    const changed = (keys: readonly SessionKey[]) => {
      for (const key of keys) if (!created.has(key)) this.watches.revocations.add(key, over)
    }
    // Emitted after `committed`, and before the call is answered.
    const isNew = ({ key }: { readonly key: SessionKey }) => {
      created.add(key)
      this.watches.revocations.delete(key)
    }
    shard.on('committed', changed).on('created', isNew)
    const over = this.#outlast(() => {
      shard.off('committed', changed).off('created', isNew)
      this.versionStamps.settle(number, true)
    })
  }

  /** Resolves when the time of all copies that exist now is over. @param ended called just before */
  #outlast(ended: () => void): Promise<void> {
    const { promise: over, resolve } = deferred()
    this.#taken.add(over)
    const timer = this.#clock.after(GRANT_MS, () => {
      ended()
      this.#taken.delete(over)
      resolve()
    })
    // Answers wait for it.
    timer.hold()
    return over
  }

  /** Resolves when nobody shows a state from before the commits so far; undefined if that is now. */
  ended(): Promise<unknown> | undefined {
    const revoked = this.watches.revocations.all()
    return this.#taken.size === 0 ? revoked : Promise.all([revoked, ...this.#taken])
  }

  /** Another process will take a shard of this one over. Resolves when nobody uses a copy any more. */
  async leaving(number: number): Promise<void> {
    this.versionStamps.changedAll()
    this.watches.changedAll()
    await this.ended()
    this.versionStamps.settle(number, false)
  }
}

type Listed = { readonly key: SessionKey } | { readonly handle: SessionKey }

/** The session that an answer is about, without a hash if the answer has it. Undefined for a new one. */
const keyOf = (call: Call, value: unknown): SessionKey | undefined => {
  const { gives } = call.declaration
  return value !== undefined && (gives === 'session' || gives === 'session?') ? (value as Session).handle : call.key
}
