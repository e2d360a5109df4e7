/** Adapts a region's warnings to an app that moves from another store, with `adoptFrom` or `syncWith`. */
import { type SharedStorage, warnOnce } from '@sojourn/core/internal'
import { METADATA_KEY } from './moving/move-metadata.js'

/** @param syncsWithRedis true if the sessions end with their entries in a Redis, which may be the region's */
export const recordMigration = async (storage: SharedStorage, syncsWithRedis: boolean): Promise<void> => {
  if (syncsWithRedis && storage.canEvict)
    warnOnce(
      'SOJOURN_REDIS_EVICTS',
      "the region's Redis evicts keys when it is full. If it also holds the store in syncWith, the move can evict its sessions, which logs their users out. Set maxmemory-policy to noeviction, or give Sojourn another database",
    )
  // Unknown cookies are now expected, so all processes stop watching for them (empty-start.ts).
  if (await storage.notes?.read(METADATA_KEY.createdEmpty))
    await storage.notes!.write(METADATA_KEY.createdEmpty, undefined)
}
