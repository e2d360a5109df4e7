/** Abortable waiting, for the loops of the nemesis. */
import { setMaxListeners } from 'node:events'

/** Resolves after this time in milliseconds, or when the signal aborts. */
export const pause = (ms: number, signal?: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal?.aborted) {
      resolve()
      return
    }
    const done = () => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', done)
      resolve()
    }
    const timer = setTimeout(done, ms)
    signal?.addEventListener('abort', done)
  })

/** Resolves with true as soon as the condition holds, and with false if it does not hold in time. */
export const holdsWithin = async (
  ms: number,
  isSo: () => boolean | Promise<boolean>,
  stepMs = 200,
): Promise<boolean> => {
  for (const end = performance.now() + ms; !(await isSo()); await pause(stepMs))
    if (performance.now() > end) return false
  return true
}

/** A signal for which any number of users can wait. */
export const newSignal = (): AbortController => {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}
