/**
 * Reports the progress of a long command on standard error. A terminal gets one line that is redrawn, and a pipe gets a
 * plain line every few seconds.
 */
import type { Clock } from '@sojourn/core/internal'

export interface ProgressReporter {
  /** Reports the current state. It can be called for every change, because the output is throttled. */
  report(text: () => string): void
  /** Clears the progress line on a terminal. */
  end(): void
}

export interface ProgressSink {
  readonly isRedrawable: boolean
  readonly columns: number
  write(text: string): void
}

const REDRAW_INTERVAL_MS = 100
const PLAIN_INTERVAL_MS = 5_000
const CLEAR_LINE = '\r\u001b[K'

export const NO_PROGRESS: ProgressReporter = { report() {}, end() {} }

/** Creates a reporter. In a pipe, the first line comes after five seconds, so that short commands print nothing. */
export const openProgress = (sink: ProgressSink, clock: Pick<Clock, 'monotonic'>): ProgressReporter => {
  const intervalMs = sink.isRedrawable ? REDRAW_INTERVAL_MS : PLAIN_INTERVAL_MS
  // A terminal's line is cleared at the end, so it may appear at once.
  let shownAt = sink.isRedrawable ? Number.NEGATIVE_INFINITY : clock.monotonic()
  let isShown = false
  return {
    report(text) {
      const now = clock.monotonic()
      if (now - shownAt < intervalMs) return
      shownAt = now
      isShown = true
      // Truncate the line, because a wrapped one could not be cleared.
      sink.write(sink.isRedrawable ? `${CLEAR_LINE}${text().slice(0, sink.columns - 1)}` : `${text()}\n`)
    },
    end() {
      if (sink.isRedrawable && isShown) sink.write(CLEAR_LINE)
      isShown = false
    },
  }
}
