/** Fetches a session together with the cutoffs that can end it, which a region may know without having the session. */
import type { SessionKey } from '@sojourn/core/internal'
import { cutoffKey, providerSessionOf } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'

/** The cutoffs of the session's subject, and of the provider's session of its login. */
const cutoffsOf = async (store: RecordStore, key: SessionKey): Promise<readonly SessionKey[]> => {
  const reading = await store.read(key)
  if (reading.state !== 'held' || reading.record.kind !== 'live') return []
  const { record } = reading
  const names = [record.identity?.authentication?.subject, providerSessionOf(record)]
  return names.filter((name) => name !== undefined).map(cutoffKey)
}

/** @param bring fetches one record from other regions into the store */
export const withCutoffs = async (
  store: RecordStore,
  key: SessionKey,
  bring: (key: SessionKey) => Promise<void>,
): Promise<void> => {
  const known = await cutoffsOf(store, key)
  await Promise.all([key, ...known].map(bring))
  const cutoffs = await cutoffsOf(store, key)
  await Promise.all(cutoffs.filter((cutoff) => !known.includes(cutoff)).map(bring))
}
