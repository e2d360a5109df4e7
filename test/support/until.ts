/**
 * Ends a hanging test with the condition for which it waited. It does not measure speed, because other programs may be
 * running.
 */
const DEADLINE_MS = 120_000
/** The number of event loop turns with a check, before other processes get the processor. */
const EAGER_TURNS = 50

type Truthy<T> = Exclude<T, undefined | null | false | 0 | ''>

/** The error of a condition that was not met in time. */
export class StillWaiting extends Error {}

/** Repeats `condition` until it returns a truthy value, and returns that. */
export const until = async <T>(condition: () => T, what: string | (() => string)): Promise<Truthy<Awaited<T>>> => {
  const deadline = performance.now() + DEADLINE_MS
  for (let turn = 0; ; turn++) {
    const value = await condition()
    if (value) return value as Truthy<Awaited<T>>
    if (performance.now() > deadline)
      throw new StillWaiting(`waited ${DEADLINE_MS} ms for ${typeof what === 'string' ? what : what()}`)
    await new Promise((resolve) => (turn < EAGER_TURNS ? setImmediate(resolve) : setTimeout(resolve, 1)))
  }
}
