/** Ends all sessions of a region in parallel, with a timeout that restarts on progress. */
import type { Clock, SessionKey, Timer } from '@sojourn/core/internal'
import { nextTurn, SojournError } from '@sojourn/core/internal'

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
 * ended
 */
export const endAll = ({ clock, slices, end, stallMs }: EndAllOptions): Promise<number> =>
  new Promise((resolve, reject) => {
    let count = 0
    let underWay = 0
    let isOver = false
    let watch: Timer | undefined
    /** Wakes the loop that waits for a running end. */
    let freed = () => {}

    const settle = (finish: () => void) => {
      isOver = true
      watch?.cancel()
      freed()
      finish()
    }
    const progressed = () => {
      watch?.cancel()
      if (isOver) return
      watch = clock.after(stallMs, () => settle(() => reject(stalled(stallMs, count))))
      watch.hold()
    }
    const isDown = (to: number) =>
      new Promise<void>((go) => {
        freed = () => {
          if (underWay <= to || isOver) go()
        }
        freed()
      })
    const begin = (key: SessionKey) => {
      underWay++
      end(key).then(
        (wasAlive) => {
          underWay--
          if (wasAlive) count++
          progressed()
          freed()
        },
        (error: unknown) => settle(() => reject(error)),
      )
    }
    const run = async () => {
      for (const slice of slices) {
        const keys = await slice()
        for (const key of keys) {
          if (underWay >= MAX_UNDER_WAY) await isDown(MAX_UNDER_WAY / 2)
          if (isOver) return
          begin(key)
        }
        progressed()
        // Lets other tasks run, even with a synchronous engine.
        if (keys.length > 0) await nextTurn(clock)
      }
      await isDown(0)
      if (!isOver) settle(() => resolve(count))
    }
    progressed()
    run().catch((error: unknown) => settle(() => reject(error)))
  })

const stalled = (ms: number, count: number): SojournError =>
  new SojournError('TIMEOUT', `no session could be ended for ${ms} ms; the ${count} that were ended stay ended`, {
    mayHaveApplied: true,
  })
