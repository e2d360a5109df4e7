/** Bytes on the heap and in buffers, after garbage collection. */
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void

/** Collects twice, with a turn of the event loop in between, to include memory that finalizers free. */
export const heldBytes = async (): Promise<number> => {
  for (const _ of 'ab') {
    collect()
    await new Promise((resolve) => setImmediate(resolve))
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** Returns the bytes that some work leaves in V8's old generation, live or not. */
export const promotedBytes = async (work: () => Promise<unknown>): Promise<number> => {
  const oldBytes = () => {
    for (const _ of 'ab') collect({ type: 'minor' })
    return getHeapSpaceStatistics().find(({ space_name }) => space_name === 'old_space')!.space_used_size
  }
  const before = oldBytes()
  await work()
  return oldBytes() - before
}
