/**
 * Keyspace requests that the session API cannot express: inspecting a session by its handle (public name), and reading
 * or swapping a lock. They go to the shard's owner, the process that runs it.
 */

import { type SessionKey, SojournError } from '@sojourn/core/internal'
import type { Inspection } from '@sojourn/wire'
import type { KeyEntry } from './entry.js'
import type { ByteString } from './values.js'

export type Lock = KeyEntry & { readonly value: ByteString }

export interface LockSwap {
  /** The version that the lock must have, or undefined if it must be free. */
  readonly expected: string | undefined
  /** Undefined releases the lock. */
  readonly next: Pick<Lock, 'value' | 'flags' | 'ttlMs'> | undefined
  readonly maxLocks: number
}

/** The lock keys of one shard, in the memory of the process that runs it. They change by compare-and-swap. */
class LockTable {
  readonly #locks = new Map<string, { readonly lock: Lock; readonly until: number }>()
  #swapCount = 0

  get(handle: string, now: number): Lock | null {
    const stored = this.#locks.get(handle)
    return stored && stored.until > now ? { ...stored.lock, ttlMs: stored.until - now } : null
  }

  swap(handle: string, { expected, next, maxLocks }: LockSwap, now: number): 'swapped' | 'outdated' | 'full' {
    if (this.get(handle, now)?.version !== expected) return 'outdated'
    this.#locks.delete(handle)
    if (next === undefined) return 'swapped'
    if (this.#locks.size >= maxLocks)
      for (const [otherHandle, { until }] of this.#locks) if (until <= now) this.#locks.delete(otherHandle)
    if (this.#locks.size >= maxLocks) return 'full'
    this.#locks.set(handle, {
      lock: { ...next, handle, version: `${now}.${++this.#swapCount}` },
      until: now + next.ttlMs,
    })
    return 'swapped'
  }
}

/** Requests are sent as JSON. A handle is a hash, so no key name leaves the server. */
export type OwnerRequest = { readonly handle: SessionKey } & (
  | { readonly call: 'inspect'; readonly pointers?: readonly string[] }
  | { readonly call: 'lock' }
  | ({ readonly call: 'swap' } & LockSwap)
)

interface ResponseByCall {
  readonly inspect: Inspection
  readonly lock: Lock | null
  readonly swap: ReturnType<LockTable['swap']>
}

/** Sends a request to the owner of the shard that contains its handle. */
export type AskKeyOwner = <R extends OwnerRequest>(request: R) => Promise<ResponseByCall[R['call']]>

interface Shard {
  now(): number
  inspect(handle: SessionKey, pointers?: readonly string[]): Promise<Inspection>
}

/** Locks are not transferred: a shard that moves to another server starts without any. */
const lockTables = new WeakMap<Shard, LockTable>()

/**
 * Answers a request about a shard that this process runs.
 * @example await answerAsOwner(replica, { call: 'inspect', handle }) // { state: 'ended', … }
 */
export const answerAsOwner = async <R extends OwnerRequest>(
  shard: Shard,
  request: R,
): Promise<ResponseByCall[R['call']]> => (await handleRequest(shard, request)) as ResponseByCall[R['call']]

const handleRequest = (shard: Shard, request: OwnerRequest) => {
  const locks = lockTables.getOrInsertComputed(shard, () => new LockTable())
  switch (request.call) {
    case 'inspect':
      return shard.inspect(request.handle, request.pointers)
    case 'lock':
      return locks.get(request.handle, shard.now())
    case 'swap':
      return locks.swap(request.handle, request, shard.now())
    default:
      throw new SojournError('LINK_VERSION', 'the servers of the region run different versions')
  }
}
