/**
 * The store for keys that match `keyspace.locks`, which are kept in the memory of the process that runs the shard. PHP
 * sets and deletes a lock in every request, and stored as sessions, each of them would leave a tombstone.
 */
import { SojournError, sessionKey } from '@sojourn/core/internal'
import { type EntryStore, FOREVER, type KeyChange, type KeyEntry } from './entry.js'
import type { AskKeyOwner } from './owners.js'

const MAX_LOCK_BYTES = 256
const MAX_LOCK_MS = 300_000

/** Returns the lock that results from a change, or undefined if the change releases it. */
const nextLock = (entry: KeyEntry | undefined, change: KeyChange) => {
  if (change.kind === 'delete') return undefined
  const { value, flags } = change.kind === 'expire' ? entry! : change
  if (typeof value !== 'string' || value.length > MAX_LOCK_BYTES)
    throw new SojournError(
      'INVALID_DATA',
      `the key is a lock (keyspace.locks), whose value is a string of at most ${MAX_LOCK_BYTES} bytes`,
    )
  return { value, flags, ttlMs: Math.min(change.ttlMs ?? entry?.ttlMs ?? FOREVER, MAX_LOCK_MS) }
}

export const createLockStore = (askOwner: AskKeyOwner, maxLocks: number): EntryStore => ({
  find: async ({ id }) => (await askOwner({ call: 'lock', handle: sessionKey(id) })) ?? undefined,
  async apply({ id }, entry, change) {
    const next = nextLock(entry, change)
    const outcome = await askOwner({ call: 'swap', handle: sessionKey(id), expected: entry?.version, next, maxLocks })
    if (outcome !== 'full') return outcome === 'swapped'
    throw new SojournError('OVERLOADED', `${maxLocks} locks are held (keyspace.maxLocks)`, { limit: maxLocks })
  },
})
