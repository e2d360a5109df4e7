/**
 * The loop behind `endAll`. It ends sessions with bounded concurrency, and times out only when it stops making
 * progress, because a large store can take much longer than a normal call.
 */
import type { Clock, SessionKey } from '@sojourn/core/internal'
import {
  asUncertain,
  type Deferred,
  deferred,
  isSojournError,
  SojournError,
  Task,
  yieldToLoop,
} from '@sojourn/core/internal'

/** Enough concurrent ends to keep the disk and the links busy, but few compared with `limits.maxPendingCommits`. */
const MAX_IN_FLIGHT = 512

export interface EndAllOptions {
  readonly clock: Clock
  /** The keys to end, by slice. Each slice is read completely before its first session is ended. */
  readonly slices: Iterable<() => Promise<readonly SessionKey[]>>
  /** Ends a session, and resolves with true if it was live. */
  readonly end: (key: SessionKey) => Promise<boolean>
  /** The longest time without progress before the loop times out. */
  readonly stallMs: number
}

/**
 * Ends the sessions of all slices, and returns how many were live.
 * @throws the first error of `end`; TIMEOUT after `stallMs` without progress. Sessions that were already ended stay
 * ended, so the error has `mayHaveApplied`
 */
export const endAll = async ({ clock, slices, end, stallMs }: EndAllOptions): Promise<number> => {
  const watchdog = new Task(clock)
  const failure = deferred<never>()
  let count = 0
  let inFlight = 0
  /** Set while the loop waits for running ends. */
  let freed: Deferred | undefined

  const progressed = () => {
    watchdog.after(stallMs, () => failure.reject(stalled(stallMs, count)))
    watchdog.timer?.hold()
    freed?.resolve()
  }
  const waitUntilAtMost = async (most: number) => {
    while (inFlight > most) {
      freed = deferred()
      await freed.promise
    }
  }
  const begin = (key: SessionKey) => {
    inFlight++
    end(key).then((wasAlive) => {
      inFlight--
      if (wasAlive) count++
      progressed()
    }, failure.reject)
  }
  const run = async () => {
    for (const slice of slices) {
      const keys = await slice()
      for (const key of keys) {
        if (inFlight >= MAX_IN_FLIGHT) await waitUntilAtMost(MAX_IN_FLIGHT / 2)
        if (watchdog.isClosed) return
        begin(key)
      }
      progressed()
      if (keys.length > 0) await yieldToLoop(clock)
    }
    await waitUntilAtMost(0)
  }
  try {
    progressed()
    await Promise.race([run(), failure.promise])
    return count
  } catch (error) {
    const isPartial = count > 0 || inFlight > 1
    throw isPartial && isSojournError(error) && error.code !== 'INVALID_OPTION' ? asUncertain(error) : error
  } finally {
    watchdog.close()
  }
}

const stalled = (ms: number, count: number): SojournError =>
  new SojournError('TIMEOUT', `no session could be ended for ${ms} ms; the ${count} that were ended stay ended`, {
    mayHaveApplied: true,
  })
