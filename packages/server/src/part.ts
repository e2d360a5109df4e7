/**
 * The lifecycle of a server's components, called parts. They start in order and stop in reverse order, so each part can
 * rely on the earlier ones for as long as it runs.
 */

export interface Part {
  start?(): Promise<void> | void
  /** Called once, and only after `start` has succeeded. */
  stop?(): Promise<void> | void
}

/**
 * Stops all parts in reverse order, even if one of them fails.
 * @param deadline once it resolves, the remaining parts are stopped without waiting for them, and the result is `cut`
 * @throws the first error
 */
const stopAll = async (parts: readonly Part[], deadline: Promise<void>): Promise<'done' | 'cut'> => {
  const errors: unknown[] = []
  let outcome: 'done' | 'cut' = 'done'
  const timedOut = deadline.then(() => 'cut' as const)
  for (const part of parts.toReversed()) {
    const stopping = Promise.resolve()
      .then(() => part.stop?.())
      .catch((error: unknown) => errors.push(error))
    if ((await Promise.race([stopping, timedOut])) === 'cut') outcome = 'cut'
  }
  if (errors.length > 0) throw errors[0]
  return outcome
}

/**
 * Starts parts in order.
 *
 * @example
 * const running = await startParts([store, listener])
 * await running.stop(new Promise((resolve) => clock.after(5_000, resolve))) // first the listener, then the store
 * @throws the error of a part that fails to start, after the earlier ones were stopped
 */
export const startParts = async (parts: readonly Part[]) => {
  for (const [index, part] of parts.entries())
    try {
      await part.start?.()
    } catch (error) {
      // The original error is more useful than errors of stopping.
      await stopAll(parts.slice(0, index), NEVER).catch(() => {})
      throw error
    }
  return { stop: (deadline: Promise<void>) => stopAll(parts, deadline) }
}

const NEVER = new Promise<void>(() => {})
