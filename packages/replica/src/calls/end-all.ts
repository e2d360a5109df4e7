/** Ends all sessions of a region in parallel, with a timeout that restarts on progress. */
import type { Clock, SessionKey } from '@sojourn/core/internal'
import {
  asUncertain,
  type Deferred,
  deferred,
  isSojournError,
  nextTick,
  SojournError,
  Task,
} from '@sojourn/core/internal'

/** Parallel ends: enough to keep the disk and the links busy, and few compared with `limits.maxPendingCommits`. */
const MAX_UNDER_WAY = 512

export interface EndAllOptions {
  readonly clock: Clock
  /** The keys to end, by slice. Each slice is read completely before its first session is ended. */
  readonly slices: Iterable<() => Promise<readonly SessionKey[]>>
  /** Returns true if the session was live. */
  readonly end: (key: SessionKey) => Promise<boolean>
  /** The longest time between two ends, milliseconds. */
  readonly stallMs: number
}

/**
 * Returns the number of live sessions that it ended.
 * @throws the first error of `end`; TIMEOUT after `stallMs` without progress. Sessions that were already ended stay
 * ended, so the error has `mayHaveApplied`
 */
export const endAll = async ({ clock, slices, end, stallMs }: EndAllOptions): Promise<number> => {
  const watch = new Task(clock)
  const failure = deferred<never>()
  let count = 0
  let underWay = 0
  /** Set while the loop waits for running ends. */
  let freed: Deferred | undefined

  const progressed = () => {
    watch.after(stallMs, () => failure.reject(stalled(stallMs, count)))
    watch.timer?.hold()
    freed?.resolve()
  }
  const downTo = async (most: number) => {
    while (underWay > most) {
      freed = deferred()
      await freed.promise
    }
  }
  const begin = (key: SessionKey) => {
    underWay++
    end(key).then((wasAlive) => {
      underWay--
      if (wasAlive) count++
      progressed()
    }, failure.reject)
  }
  const run = async () => {
    for (const slice of slices) {
      const keys = await slice()
      for (const key of keys) {
        if (underWay >= MAX_UNDER_WAY) await downTo(MAX_UNDER_WAY / 2)
        if (watch.isClosed) return
        begin(key)
      }
      progressed()
      if (keys.length > 0) await nextTick(clock)
    }
    await downTo(0)
  }
  try {
    progressed()
    await Promise.race([run(), failure.promise])
    return count
  } catch (error) {
    const isPartly = count > 0 || underWay > 1
    throw isPartly && isSojournError(error) && error.code !== 'INVALID_OPTION' ? asUncertain(error) : error
  } finally {
    watch.close()
  }
}

const stalled = (ms: number, count: number): SojournError =>
  new SojournError('TIMEOUT', `no session could be ended for ${ms} ms; the ${count} that were ended stay ended`, {
    mayHaveApplied: true,
  })
