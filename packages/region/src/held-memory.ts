/** Adds up what a process holds in memory, for comparison with the option `memory`. */
import { cacheWeight } from '@sojourn/core/internal'
import type { MemoryStatus, ReplicaStatus } from '@sojourn/wire'

/** @param copies the bytes of the sessions that this process caches for the shards of others */
export const memoryStatus = (budgetBytes: number, replicas: readonly ReplicaStatus[], copies: number): MemoryStatus => {
  const sum = (bytesOf: (replica: ReplicaStatus) => number) => replicas.reduce((all, one) => all + bytesOf(one), 0)
  const parts = {
    cache: sum(({ cache }) => cacheWeight(cache)),
    copies,
    index: sum(({ store }) => store.indexBytes),
    uncheckpointed: sum(({ store }) => store.uncheckpointed.bytes),
    recent: sum(({ recentBytes }) => recentBytes),
    engine: sum(({ store }) => store.bufferBytes ?? 0),
  }
  return { budgetBytes, heldBytes: Object.values(parts).reduce((all, bytes) => all + bytes), parts }
}
