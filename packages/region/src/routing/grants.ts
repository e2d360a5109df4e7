/** Answers calls about sessions of which other processes of the region may have copies. */
import { type Call, type Clock, deferred, type Session, type SessionKey } from '@sojourn/core/internal'
import { Watches } from '@sojourn/gateway'
import type { Replica } from '@sojourn/replica'
import { GRANT_MS } from '@sojourn/wire'

type Shard = Pick<Replica, 'on' | 'off' | 'written'>

/**
 * A process may keep a copy of a session, because the owner takes it back before anybody sees a newer state. So every
 * answer waits while a process may still show an older one: until it has dropped its copy, or for {@link GRANT_MS} after
 * its last ping.
 */
export class Grants {
  readonly watches: Watches
  readonly #clock: Clock
  /** For each shard whose former owner may have granted copies: resolves when they are no longer used. */
  readonly #taken = new Set<Promise<void>>()

  /** @param maxGrants sessions of which one process may keep copies */
  constructor(clock: Clock, maxGrants: number) {
    this.#clock = clock
    this.watches = new Watches(maxGrants)
  }

  /** Makes a call, and passes its result or error on when it may be seen. */
  run(shard: Replica, call: Call): unknown {
    let made: unknown
    try {
      made = call.atOnce(shard)
    } catch (error) {
      return this.#fail(shard, call, error)
    }
    if (made instanceof Promise)
      return made.then(
        (value) => this.#answer(shard, call, value),
        (error: unknown) => this.#fail(shard, call, error),
      )
    return call.declaration.gives === 'list'
      ? this.#each(made as AsyncIterable<Listed>)
      : this.#answer(shard, call, made)
  }

  #answer(shard: Shard, call: Call, value: unknown): unknown {
    return this.#until(shard, call, value)?.then(() => value) ?? value
  }

  #fail(shard: Shard, call: Call, error: unknown): Promise<never> {
    const over = this.#until(shard, call, undefined)
    if (over === undefined) throw error
    return over.then(() => Promise.reject(error))
  }

  /** Resolves when nobody shows an older state than the answer; undefined if that is now. */
  #until(shard: Shard, call: Call, value: unknown): Promise<unknown> | undefined {
    const { watches } = this
    const { revocations } = watches
    if (watches.count === 0 && revocations.size === 0 && this.#taken.size === 0) return undefined
    if (call.declaration.about === 'many') return revocations.all()
    const key = keyOf(call, value)
    if (key === undefined) return undefined
    // Reads see a change before it is in the journal. Its copies are taken back when it is.
    const written = watches.has(key) || this.#taken.size > 0 ? shard.written(key) : undefined
    const revoked = (): Promise<unknown> | undefined => revocations.of(key)
    return written ? written.then(revoked, revoked) : revoked()
  }

  async *#each(list: AsyncIterable<Listed>): AsyncIterable<Listed> {
    const { revocations } = this.watches
    for await (const item of list) {
      await revocations.of('key' in item ? item.key : item.handle)
      yield item
    }
  }

  /**
   * The process has taken a shard over whose former owner had no lease, which would have ended after its copies. They
   * are not known here, so for a while they count as granted for every session that changes.
   */
  taken(shard: Shard): void {
    const { promise: over, resolve: end } = deferred()
    this.#taken.add(over)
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
    const timer = this.#clock.after(GRANT_MS, () => {
      shard.off('committed', changed).off('created', isNew)
      this.#taken.delete(over)
      end()
    })
    // Answers wait for it.
    timer.hold()
  }

  /** Another process will take a shard of this one over. Resolves when nobody uses a copy any more. */
  async leaving(): Promise<void> {
    this.watches.changedAll()
    await Promise.all([this.watches.revocations.all(), ...this.#taken])
  }
}

type Listed = { readonly key: SessionKey } | { readonly handle: SessionKey }

/** The session that an answer is about, without a hash if the answer has it. Undefined for a new one. */
const keyOf = (call: Call, value: unknown): SessionKey | undefined => {
  const { gives } = call.declaration
  return value !== undefined && (gives === 'session' || gives === 'session?') ? (value as Session).handle : call.key
}
