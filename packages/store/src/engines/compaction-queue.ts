/**
 * Runs the forced compactions of all stores in this process one at a time.
 *
 * LevelDB compacts in a single background thread, so several at once would be no faster. But each would wait in one of
 * the four threads of Node.js's pool, which the app needs for files, gzip and DNS.
 */

/** Starts each waiting compaction, oldest first. A store has at most one. */
const waiting = new Set<() => void>()
let isRunning = false

/** Runs `compact` after the earlier compactions. If the store closes before that, it resolves at once without it. */
export const queueCompaction = async (compact: () => Promise<void>, closing: AbortSignal): Promise<void> => {
  if (closing.aborted || (isRunning && !(await waitInQueue(closing)))) return
  isRunning = true
  try {
    await compact()
  } finally {
    const [startNext] = waiting
    if (startNext) startNext()
    else isRunning = false
  }
}

/** Resolves with true when the compaction may start, and with false when its store closes. */
const waitInQueue = (closing: AbortSignal): Promise<boolean> =>
  new Promise((resolve) => {
    const leave = () => {
      waiting.delete(leave)
      closing.removeEventListener('abort', leave)
      resolve(!closing.aborted)
    }
    waiting.add(leave)
    closing.addEventListener('abort', leave)
  })
