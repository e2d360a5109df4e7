/**
 * Frees the memory of the shards that an app has handed over. Their caches are garbage then, but V8 collects only when a
 * process allocates much, and meanwhile the keeper fills caches of its own in the same container.
 */

/** A collection blocks the app for longer with a larger heap, in which the caches also matter less. */
const MAX_HEAP_BYTES = 128 * 1024 * 1024

/** Runs a full garbage collection. It asks the inspector within this process, which needs no flag and opens no port. */
export const collectGarbage = async (): Promise<void> => {
  if (process.memoryUsage().heapUsed > MAX_HEAP_BYTES) return
  const session = new (process.getBuiltinModule('node:inspector/promises').Session)()
  session.connect()
  await session.post('HeapProfiler.collectGarbage').finally(() => session.disconnect())
}
