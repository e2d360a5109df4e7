/** Detects progress of a long operation by polling a number. `store.clear` uses it to extend its timeout. */
import type { Clock, Timer } from '@sojourn/core/internal'

/**
 * Polls a number, and calls `changed` whenever it differs. Errors while reading it are ignored.
 * @returns a function that stops the polling
 */
export const watchNumber = (
  clock: Clock,
  everyMs: number,
  number: () => Promise<number>,
  changed: () => void,
): (() => void) => {
  let timer: Timer | undefined
  let isStopped = false
  let last: number | undefined
  const poll = async () => {
    const current = await number().catch(() => last)
    if (last !== undefined && current !== last) changed()
    last = current
    if (isStopped) return
    timer = clock.after(everyMs, () => void poll())
  }
  void poll()
  return () => {
    isStopped = true
    timer?.cancel()
  }
}
