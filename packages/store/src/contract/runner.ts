/** The parts of a test runner that the contract suites need, and how a case tells it that it cannot run. */

/** The functions of a test runner, such as those of vitest or `node:test`. */
export interface ContractRunner {
  readonly describe: (name: string, body: () => void) => void
  /** A case that needs an optional part of the engine or its place calls `skip` of the context if that is missing. */
  readonly test: (name: string, body: (context?: unknown) => Promise<void>) => void
}

class MissingPart extends Error {}

/** Skips the running case unless the engine or its place has this optional part. */
export const needs = <T>(part: T | undefined | false, name: string): T => {
  if (!part) throw new MissingPart(`needs ${name}`)
  return part
}

/** Declares a case, which the runner reports as skipped if it lacks a part. */
export const declareCase = ({ test }: ContractRunner, title: string, body: () => Promise<void>): void =>
  // Jest would take a named parameter for `done`, and refuse the promise.
  test(title, (...[context]) =>
    body().catch((error: unknown) => {
      if (!(error instanceof MissingPart)) throw error
      const runner = context as { skip?(reason: string): void } | undefined
      if (runner?.skip) runner.skip(error.message)
      else console.warn(`SKIPPED: ${title}: ${error.message}`)
    }),
  )
