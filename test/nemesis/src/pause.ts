/** Waiting and pacing, for the loops of the nemesis. */
import { setMaxListeners } from 'node:events'

/** At a high rate, work starts in batches of this time, which saves timers. */
const MIN_TICK_MS = 5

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

/** @throws an error that names the wait, after `withinMs` */
export const until = async (what: string, isOver: () => boolean | Promise<boolean>, withinMs = 120_000) => {
  if (!(await holdsWithin(withinMs, isOver, 50))) throw new Error(`waited ${withinMs / 1000} s for ${what}`)
}

/**
 * Makes open-loop load: starts work at a fixed rate until the signal, however long it takes, and then waits for it.
 * @param work gets its number, and the count of earlier ones that are still under way
 */
export const atRate = async (
  perSecond: number,
  signal: AbortSignal,
  work: (number: number, open: number) => Promise<unknown>,
): Promise<void> => {
  const open = new Set<Promise<unknown>>()
  for (let number = 0, start = performance.now(); !signal.aborted;) {
    const started: Promise<unknown> = work(number++, open.size).then(() => open.delete(started))
    open.add(started)
    const waitMs = start + (1_000 * number) / perSecond - performance.now()
    if (waitMs > 0) await pause(Math.max(MIN_TICK_MS, waitMs), signal)
  }
  await Promise.all(open)
}

/** Makes closed-loop load: works through the items, with this many under way. */
export const inParallel = async <T>(atOnce: number, items: readonly T[], work: (item: T) => Promise<unknown>) => {
  let next = 0
  const worker = async () => {
    while (next < items.length) await work(items[next++]!)
  }
  await Promise.all(Array.from({ length: atOnce }, worker))
}

/** A signal for which any number of users can wait. */
export const newSignal = (): AbortController => {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}
