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
  /** Functions that each list a part of the keys. A part is listed completely before its first session is ended. */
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
  let endedCount = 0
  let inFlight = 0
  /** Set while the loop waits for ends in flight to complete. */
  let slotFreed: Deferred | undefined

  const recordProgress = () => {
    watchdog.after(stallMs, () => failure.reject(stallError(stallMs, endedCount)))
    watchdog.timer?.hold()
    slotFreed?.resolve()
  }
  const waitUntilAtMost = async (maxInFlight: number) => {
    while (inFlight > maxInFlight) {
      slotFreed = deferred()
      await slotFreed.promise
    }
  }
  const startEnd = (key: SessionKey) => {
    inFlight++
    end(key).then((wasLive) => {
      inFlight--
      if (wasLive) endedCount++
      recordProgress()
    }, failure.reject)
  }
  const run = async () => {
    for (const slice of slices) {
      const keys = await slice()
      for (const key of keys) {
        if (inFlight >= MAX_IN_FLIGHT) await waitUntilAtMost(MAX_IN_FLIGHT / 2)
        if (watchdog.isClosed) return
        startEnd(key)
      }
      recordProgress()
      if (keys.length > 0) await yieldToLoop(clock)
    }
    await waitUntilAtMost(0)
  }
  try {
    recordProgress()
    await Promise.race([run(), failure.promise])
    return endedCount
  } catch (error) {
    // A single end in flight is the one that failed. Otherwise, some sessions may have ended despite the error.
    const isPartial = endedCount > 0 || inFlight > 1
    throw isPartial && isSojournError(error) && error.code !== 'INVALID_OPTION' ? asUncertain(error) : error
  } finally {
    watchdog.close()
  }
}

const stallError = (ms: number, endedCount: number): SojournError =>
  new SojournError('TIMEOUT', `no session could be ended for ${ms} ms; the ${endedCount} that were ended stay ended`, {
    mayHaveApplied: true,
  })
