/** Wraps the app's key provider, so that a key service that hangs or fails later cannot keep a shard from opening. */
import { type Clock, pause, rejection, SojournError } from '@sojourn/core/internal'
import type { Encryption, KeyProvider, RingKey } from '@sojourn/replica'
import { Ring, ringKeyBytes } from '@sojourn/store/keys'

const FIRST_KEY_TIMEOUT_MS = 10_000
/**
 * The timeout for each key after the active one. It is short, because a shard's calls wait meanwhile. Also, if the
 * opening fails, the previous owner pauses its handovers only if it gets the shard back soon.
 */
const LATER_KEY_TIMEOUT_MS = 3_000

/**
 * Fetches the active key, and returns a provider that keeps each key and gives the service a deadline.
 * @throws ENCRYPTION_KEY
 */
export const fetchKeys = async (provider: KeyProvider, clock: Clock): Promise<KeyProvider> => {
  const keys = new Map<string, RingKey>()
  const key = async (id: string): Promise<RingKey> => {
    if (keys.has(id)) return keys.get(id)!
    const timeoutMs = keys.size === 0 ? FIRST_KEY_TIMEOUT_MS : LATER_KEY_TIMEOUT_MS
    const deadline = pause(clock, timeoutMs)
    deadline.timer.hold()
    const late = deadline.over.then(() => rejection(new SojournError('TIMEOUT', `no answer within ${timeoutMs} ms`)))
    const fetching = async () => provider.key(id)
    const fetched = await Promise.race([fetching(), late]).finally(deadline.end)
    if (ringKeyBytes(fetched)) keys.set(id, fetched)
    return fetched
  }
  const wrapped = { active: provider.active, key }
  await new Ring(wrapped).key(wrapped.active)
  return wrapped
}

export const isKeyProvider = (encryption: Encryption | undefined): encryption is KeyProvider =>
  typeof (encryption as Partial<KeyProvider> | undefined)?.key === 'function'
