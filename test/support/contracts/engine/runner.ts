/** The part of a test runner that the contract suites need, and a way to skip a case that an engine cannot run. */

/** The functions of a test runner, such as those of vitest or `node:test`. */
export interface ContractRunner {
  readonly describe: (name: string, body: () => void) => void
  /** Declares a test. If the engine or its fixture lacks an optional part, the body calls `skip` on the context. */
  readonly test: (name: string, body: (context?: unknown) => Promise<void>) => void
}

class MissingPartError extends Error {}

/** Skips the running case unless the engine or its fixture has this optional part. */
export const requireOrSkip = <T>(part: T | undefined | false, name: string): T => {
  if (!part) throw new MissingPartError(`needs ${name}`)
  return part
}

/** Declares a case, which the runner reports as skipped if it lacks a part. */
export const declareCase = ({ test }: ContractRunner, title: string, body: () => Promise<void>): void =>
  // Use a rest parameter, because Jest would treat a named one as `done` and reject the returned promise.
  test(title, (...[context]) =>
    body().catch((error: unknown) => {
      if (!(error instanceof MissingPartError)) throw error
      const runner = context as { skip?(reason: string): void } | undefined
      if (runner?.skip) runner.skip(error.message)
      else console.warn(`SKIPPED: ${title}: ${error.message}`)
    }),
  )
