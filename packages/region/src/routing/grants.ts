/** Answers calls about sessions of which other processes of the region may have copies. */
import {
  CALLS,
  type CallName,
  type Clock,
  type MaybePromise,
  type Session,
  type SessionKey,
} from '@sojourn/core/internal'
import { Watches } from '@sojourn/gateway'
import type { Replica } from '@sojourn/replica'
import { GRANT_MS } from '@sojourn/wire'
import { keyIn } from '../shard-number.js'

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
  run<T>(
    shard: Replica,
    name: CallName,
    args: () => readonly unknown[],
    call: (shard: Replica) => MaybePromise<T>,
  ): MaybePromise<T> {
    const answer = (value: T): MaybePromise<T> => this.#until(shard, name, args, value)?.then(() => value) ?? value
    const fail = (error: unknown): MaybePromise<T> => {
      const over = this.#until(shard, name, args, undefined)
      if (over === undefined) throw error
      return over.then(() => {
        throw error
      })
    }
    let made: MaybePromise<T>
    try {
      made = call(shard)
    } catch (error) {
      return fail(error)
    }
    if (made instanceof Promise) return made.then(answer, fail)
    return CALLS[name].gives === 'list' ? (this.#each(made as AsyncIterable<Listed>) as T) : answer(made as T)
  }

  /** Resolves when nobody shows an older state than the answer; undefined if that is now. */
  #until(shard: Shard, name: CallName, args: () => readonly unknown[], value: unknown): Promise<unknown> | undefined {
    const { watches } = this
    const { revocations } = watches
    if (watches.count === 0 && revocations.size === 0 && this.#taken.size === 0) return undefined
    if (CALLS[name].about === 'many') return revocations.all()
    const key = keyOf(name, args, value)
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
    let end!: () => void
    const over = new Promise<void>((resolve) => {
      end = resolve
    })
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

/** The session that an answer is about. Undefined for a new one. */
const keyOf = (name: CallName, args: () => readonly unknown[], value: unknown): SessionKey | undefined => {
  const { gives } = CALLS[name]
  return value !== undefined && (gives === 'session' || gives === 'session?')
    ? (value as Session).handle
    : keyIn(name, args())
}
