/**
 * Ends a hanging test with the condition for which it waited. It does not measure speed, because other programs may be
 * running.
 */
const DEADLINE_MS = 120_000
/** The number of event loop turns with a check, before other processes get the processor. */
const EAGER_TURNS = 50
/** Later checks pause for this part of the time that has passed, so that a long wait leaves the processor to others. */
const PAUSE_RATIO = 0.02
const MAX_PAUSE_MS = 20

type Truthy<T> = Exclude<T, undefined | null | false | 0 | ''>

/** The error of a condition that was not met in time. */
export class StillWaiting extends Error {}

/** Repeats `condition` until it returns a truthy value, and returns that. */
export const until = async <T>(condition: () => T, what: string | (() => string)): Promise<Truthy<Awaited<T>>> => {
  const startedAt = performance.now()
  for (let turn = 0; ; turn++) {
    const value = await condition()
    if (value) return value as Truthy<Awaited<T>>
    const waitedMs = performance.now() - startedAt
    if (waitedMs > DEADLINE_MS)
      throw new StillWaiting(`waited ${DEADLINE_MS} ms for ${typeof what === 'string' ? what : what()}`)
    const pauseMs = Math.min(MAX_PAUSE_MS, Math.ceil(waitedMs * PAUSE_RATIO))
    await new Promise((resolve) => (turn < EAGER_TURNS ? setImmediate(resolve) : setTimeout(resolve, pauseMs)))
  }
}
